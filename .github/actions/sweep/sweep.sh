#!/usr/bin/env bash
# Sweeps $SYSTEM_FILE into $RESULTS, and adds the verdict to the job's summary.
set -euo pipefail
read -r -d '' -a arguments <<<"$ARGUMENTS" || true
mkdir -p "$RESULTS"
# The output quotes the programs under test, which must not give commands to the runner.
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
echo "::stop-commands::$token"
status=0
# A rerun of the workflow keeps its id, and so repeats the seeds.
mettle sweep --fresh --seed-base "$GITHUB_RUN_ID" --hours "$HOURS" --nightly "$RESULTS" \
  --report-dir "$RESULTS/reports" --junit "$RESULTS/junit.xml" "${arguments[@]}" -- "$SYSTEM_FILE" 2>&1 |
  tee "$RESULTS/output.txt" || status=$?
echo "::$token::"
# Indented lines are not read as Markdown.
tail -n 100 "$RESULTS/output.txt" | cut -c 1-1000 | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"
exit "$status"
