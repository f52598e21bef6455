#!/usr/bin/env bash
# Runs deploy/sweep/sweep.sh or, given `merge`, deploy/sweep/merge.sh, and adds the verdict to the job's summary.
set -euo pipefail
# A rerun of the workflow keeps its id, and so repeats the seeds.
export SEED_BASE=$GITHUB_RUN_ID REPORTS=$RESULTS/reports
mkdir -p "$RESULTS"
# The output quotes the programs under test, which must not give commands to the runner.
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
echo "::stop-commands::$token"
status=0
"$(dirname "$0")/../../../deploy/sweep/${1:-sweep}.sh" 2>&1 | tee "$RESULTS/output.txt" || status=$?
echo "::$token::"
# Indented lines are not read as Markdown.
tail -n 100 "$RESULTS/output.txt" | cut -c 1-1000 | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"
exit "$status"
