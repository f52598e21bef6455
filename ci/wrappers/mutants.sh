#!/bin/sh
# The rustc wrapper of `cargo ci mutants`. It compiles the rewritten server and client in place of the originals.
#
# The unit tests are built for the whole workspace, so that the dependencies have the features of `cargo test` and are
# not built again. METTLE_EMPTY then names an empty file, which replaces each crate that those tests do not need.
case " $* " in *" --test "*) kind=test ;; *) kind=library ;; esac
for argument; do
  shift
  case $kind:$argument in
  test:server/src/lib.rs | *:server/core/src/lib.rs | *:server/client/src/lib.rs) set -- "$@" "$METTLE_MUTATED/$argument" --cap-lints allow ;;
  library:server/src/lib.rs) set -- "$@" "${METTLE_EMPTY:-$METTLE_MUTATED/$argument}" --cap-lints allow ;;
  library:server/*) set -- "$@" "$argument" ;;
  */src/lib.rs) set -- "$@" "${METTLE_EMPTY:-$argument}" --cap-lints allow ;;
  *) set -- "$@" "$argument" ;;
  esac
done
exec "$@"
