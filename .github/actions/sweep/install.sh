#!/usr/bin/env bash
# Builds the `mettle` that belongs to this action, unless the runner has one.
set -euo pipefail
if command -v mettle; then
  exit
fi
cd "$(dirname "$0")/../../.."
rustup toolchain install # reads rust-toolchain.toml
cargo install --locked --path sim/mettle/cli
