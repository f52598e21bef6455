#!/bin/sh
# The rustc wrapper of `cargo ci mutants`. It compiles the rewritten copy of the server in place of the original.
for argument; do
  shift
  if [ "$argument" = server/src/lib.rs ]; then
    set -- "$@" "$METTLE_MUTATED/lib.rs" --cap-lints allow
  else
    set -- "$@" "$argument"
  fi
done
exec "$@"
