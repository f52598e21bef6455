#!/usr/bin/env bash
# Merges the shards that sweep.sh left in $REPORTS into one night in $RESULTS. Fails unless every shard has passed.
set -euo pipefail
shopt -s nullglob
# An earlier result must not outlive a merge that is refused.
rm -f "$RESULTS/index.html" "$RESULTS/junit.xml" "$REPORTS/sweep.html"

checkpoints=() passed=() has_failed=false
for directory in "$REPORTS"/shard-*; do
  status=$(cat "$directory/status" 2>/dev/null) || true
  case $status in
    0) passed+=("$directory/checkpoint.ndjson") ;;
    "") echo "${directory##*/} has not ended, or was killed" ;;
    *) echo "${directory##*/} exited with $status; see its log" ;;
  esac
  [[ $status == 0 ]] || has_failed=true
  [[ ! -s $directory/checkpoint.ndjson ]] || checkpoints+=("$directory/checkpoint.ndjson")
done

# A checkpoint does not show every failure, such as a file that could not be written after the last run.
# If the checkpoints would pass, the shards that did not are left out, so that the page names them as missing.
if $has_failed && ((${#checkpoints[@]} > 0)); then
  trial=$(mktemp -d)
  trap 'rm -rf "$trial"' EXIT
  if mettle merge --report-dir "$trial" -- "${checkpoints[@]}" &>/dev/null; then
    if ((${#passed[@]} == 0 || ${#passed[@]} == ${#checkpoints[@]})); then
      echo "error: a shard has failed, although no run has" >&2
      exit 4
    fi
    checkpoints=("${passed[@]}")
  fi
fi
if ((${#checkpoints[@]} == 0)); then
  echo "error: no shard has left a checkpoint in $REPORTS" >&2
  exit 4
fi
mettle merge --nightly "$RESULTS" --report-dir "$REPORTS" --junit "$RESULTS/junit.xml" -- "${checkpoints[@]}"
! $has_failed
