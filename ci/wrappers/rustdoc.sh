#!/usr/bin/env bash
# Replaces rustdoc for `cargo ci all api`, and writes JSON to $METTLE_API_OUT. A binary gets its own directory, because
# it may have the name of its library. Cargo must not see RUSTC_BOOTSTRAP, which would rebuild most dependencies.
args=() previous=
for arg; do
  if [[ $previous == -o ]]; then args+=("$METTLE_API_OUT/${CARGO_BIN_NAME:+bin}"); else args+=("$arg"); fi
  previous=$arg
done
RUSTC_BOOTSTRAP=1 exec rustdoc "${args[@]}"
