# Attaches the archive to the release of a tag; see docs/install.md.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
env:
  CARGO_INCREMENTAL: "0"
jobs:
  archive:
    # The programs need a glibc at least as new as this machine's.
    runs-on: ubuntu-22.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install # reads rust-toolchain.toml
      - run: cargo ci dist
      - name: Check that the tag names the version
        run: test -f "target/dist/mettle-${GITHUB_REF_NAME#v}-x86_64-linux.tar.gz"
      - name: Attach the archive
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md
          gh release upload "$GITHUB_REF_NAME" --clobber target/dist/*
