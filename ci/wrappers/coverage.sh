#!/bin/sh
# The rustc wrapper of `cargo ci coverage`. It instruments the server, and the binary, which links the profiler.
case " $* " in
*" server/src/lib.rs "* | *" sim/src/main.rs "*) exec "$@" -Cinstrument-coverage ;;
esac
exec "$@"
