# Attaches the archive to the release of a tag; see docs/start.md.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  archive:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install # reads rust-toolchain.toml
      # The programs need a glibc at least as new as the one that they are built with. This image has 2.35.
      - name: Build the archive on Ubuntu 22.04
        run: |
          docker run --rm --user "$(id -u):$(id -g)" --volume "$PWD:/src" --workdir /src \
            --volume "$(rustc --print sysroot):/rust:ro" --env PATH=/rust/bin:/usr/bin:/bin \
            --env HOME=/tmp --env CARGO_INCREMENTAL=0 buildpack-deps:jammy cargo ci dist
      - name: Check that the tag names the version
        run: test -f "target/dist/mettle-${GITHUB_REF_NAME#v}-x86_64-linux.tar.gz"
      - name: Attach the archive
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md
          gh release upload "$GITHUB_REF_NAME" --clobber target/dist/*
