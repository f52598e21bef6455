# Tries the action in .github/actions/sweep on one of the examples.
name: example
on:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  redis:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install -y redis-server
      - run: pip install --target site -r requirements.txt
        working-directory: examples/systems
      - uses: ./.github/actions/sweep
        with:
          file: examples/systems/redis.toml
          hours: "0.1"
