#!/bin/sh
# Runs one shard of job.yaml in a checkout, publishes its results, and merges all shards that have ended.
set -eu
: "${RESULTS:?}" "${SEED_BASE:?}" "${HOURS:?}" "${JOB_COMPLETION_INDEX:?}" "${JOB_COMPLETIONS:?}"
run="$SEED_BASE-$(git rev-parse --short HEAD)"
shard="$RESULTS/$run/shard-$((JOB_COMPLETION_INDEX + 1))"

status=0
cargo ci nightly --hours "$HOURS" --seed-base "$SEED_BASE" || status=$?

mkdir -p "$RESULTS/$run" target/nightly
# The lock keeps a merge from reading a partial copy, or from overwriting a later merge.
exec 9>"$RESULTS/lock"
flock 9
# A pod that was evicted while it copied may have left some files.
rm -rf "$shard"
mkdir "$shard"
cp -R target/nightly "$shard"
# Until the last shard ends, the merged run is unfinished. That is not this shard's failure.
cargo ci nightly-merge "$RESULTS" "$run" || true
exit "$status"
