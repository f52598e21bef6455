#!/bin/sh
# The rustc wrapper of `cargo ci coverage`. It instruments the server; the harness, in which the server's generic and
# async functions are instantiated; and the binary, which links the profiler.
case " $* " in
*" server/src/lib.rs "* | *" server/core/src/lib.rs "* | *" sim/etcd/src/lib.rs "* | *" sim/etcd/src/main.rs "*) exec "$@" -Cinstrument-coverage ;;
esac
exec "$@"
