#!/usr/bin/env bash
# Runs one shard of job.yaml, and merges what all shards have so far.
set -euo pipefail
shopt -s nullglob
: "${RESULTS:?}" "${JOB_ID:?}" "${JOB_COMPLETION_INDEX:?}" "${SHARDS:?}"
scripts=$(dirname "$0")
export SHARD=$((JOB_COMPLETION_INDEX + 1)) SEED_BASE=$JOB_ID REPORTS=$RESULTS/$JOB_ID

# The first pod removes the previous Job's result, which would otherwise stand if every pod were killed.
if mkdir "$REPORTS" 2>/dev/null; then
  rm -f "$RESULTS/index.html" "$RESULTS/junit.xml"
fi
status=0
"$scripts/sweep.sh" || status=$?

# The lock keeps a merge from overwriting a later one.
exec 9>"$RESULTS/lock"
flock 9
ended=("$REPORTS"/shard-*/status)
merged=0
"$scripts/merge.sh" || merged=$?
# Until the last shard ends, the merged sweep is unfinished. That is not this pod's failure.
if ((status == 0 && ${#ended[@]} >= SHARDS)); then
  status=$merged
fi
exit "$status"
