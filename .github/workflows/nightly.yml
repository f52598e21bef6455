# A sharded nightly run; see docs/contributing/nightly.md.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"
jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds an earlier commit
      - run: rustup toolchain install # reads rust-toolchain.toml
      - run: sudo apt-get update && sudo apt-get install -y etcd-server etcd-client gdb redis-server
      # The run id is the same for all shards and for a rerun, even across midnight.
      - run: cargo ci nightly --hours 2 --seed-base ${{ github.run_id }} --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      # An artifact has the contents of its path, and the merge expects SHARD/nightly.
      - run: mkdir -p target/nightly shard/shard-${{ matrix.shard }} && mv target/nightly shard/shard-${{ matrix.shard }}
        if: always()
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          overwrite: true
          path: shard/
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      # The records of earlier nights, for the trend.
      - uses: actions/cache/restore@v6
        with:
          path: results/*.json
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-*
          merge-multiple: true
          path: results/shards
      - run: cargo ci nightly-merge results shards
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: results/*.json
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: nightly
          overwrite: true
          path: results/
