#!/usr/bin/env bash
# Puts `mettle` on PATH: that of the action `build`, or else the runner's own, or else one built from this commit.
set -euo pipefail
shared=$RUNNER_TEMP/mettle-program
if [[ -f $shared/mettle ]]; then
  chmod +x "$shared/mettle" # an artifact does not keep modes
  echo "$shared" >>"$GITHUB_PATH"
elif ! command -v mettle; then
  cd "$(dirname "$0")/../../.."
  rustup toolchain install # reads rust-toolchain.toml
  cargo install --locked --path sim/mettle/cli
fi
