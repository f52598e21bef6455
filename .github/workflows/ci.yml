# The lints and `cargo test`; see docs/contributing/testing.md.
name: ci
on:
  push:
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install # reads rust-toolchain.toml
      - run: sudo apt-get update && sudo apt-get install -y etcd-server etcd-client gdb lcov redis-server
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: reports
          path: target/simulations/
