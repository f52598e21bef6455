#!/usr/bin/env bash
# Sweeps $SYSTEM_FILE for $HOURS, or only the shard $SHARD of $SHARDS. The GitHub Action and job.yaml both run this.
# A whole sweep adds itself to the nights in $RESULTS. A shard writes only $REPORTS/shard-$SHARD, for merge.sh.
set -euo pipefail
read -r -d '' -a arguments <<<"${ARGUMENTS-}" || true
sweep() {
  mettle sweep --fresh --seed-base "$SEED_BASE" --hours "$HOURS" "$@" "${arguments[@]}" -- "$SYSTEM_FILE"
}
if [[ -z ${SHARD-}${SHARDS-} ]]; then
  sweep --nightly "$RESULTS" --report-dir "$REPORTS" --junit "$RESULTS/junit.xml"
  exit
fi
if [[ ! ${SHARD-}/${SHARDS-} =~ ^[1-9][0-9]*/[1-9][0-9]*$ ]]; then
  echo "error: shard and shards must both be numbers from 1, but are '${SHARD-}' and '${SHARDS-}'" >&2
  exit 4
fi

directory=$REPORTS/shard-$SHARD
mkdir -p "$directory"
rm -f "$directory/status"
# For a whole sweep, --nightly implies this.
[[ ${ARGUMENTS-} =~ --keep-going|--max-failures ]] || arguments+=(--keep-going)
status=0
sweep --shard "$SHARD/$SHARDS" --checkpoint "$directory/checkpoint.ndjson" --report-dir "$directory" || status=$?
# Another pod may read the status at any time.
echo "$status" >"$directory/status.new"
mv "$directory/status.new" "$directory/status"
exit "$status"
