# Tries the actions in .github/actions on one of the examples: on one machine, and on two.
name: example
on:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  redis:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: sudo apt-get update && sudo apt-get install -y redis-server
      - run: pip install --target site -r requirements.txt
        working-directory: examples/systems
      - uses: ./.github/actions/sweep
        with:
          file: examples/systems/redis.toml
          hours: "0.1"
  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/build
  shard:
    needs: build
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2]
    steps:
      - uses: actions/checkout@v7
      - run: sudo apt-get update && sudo apt-get install -y redis-server
      - run: pip install --target site -r requirements.txt
        working-directory: examples/systems
      - uses: ./.github/actions/sweep
        with:
          file: examples/systems/redis.toml
          hours: "0.1"
          name: sharded
          shard: ${{ matrix.shard }}
          shards: ${{ strategy.job-total }}
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/merge
        with:
          name: sharded
