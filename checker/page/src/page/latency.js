// The latency strip below the overview. Faults that affect clients show up here first.
const STRIP = 52;
const hasLatency = !RUN.counted && !RUN.overview && records.some((record) => record.kind !== 5 && record.ret > record.call);
let latencies = null;
/** Returns the median and p99 latency for each column, or null for columns without responses. */
function latencyColumns(columns) {
  const key = `${columns} ${filterCount}`;
  if (latencies?.key === key) return latencies;
  const took = Array.from({ length: columns }, () => []);
  for (const record of records) {
    if (!record.shown || record.kind === 5 || record.ret === null) continue;
    took[Math.min(columns - 1, Math.floor(record.call / (RUN.end || 1) * columns))].push(record.ret - record.call);
  }
  latencies = took.map((all) => all.sort((a, b) => a - b)).map((all) => all.length ? [all[all.length >> 1], all[Math.floor(all.length * 0.99)]] : null);
  latencies.key = key;
  return latencies;
}
function drawLatency(top, width) {
  const step = 4, columns = latencyColumns(Math.ceil(width / step)), known = columns.filter(Boolean).flat();
  if (!known.length) return;
  mapPen.fillStyle = ink.card; mapPen.fillRect(0, top, width, 1);
  const low = Math.log(Math.max(Math.min(...known), 1000)), high = Math.max(Math.log(Math.max(...known, 1000)), low + 1);
  const toY = (ns) => top + STRIP - 3 - (Math.log(Math.max(ns, 1000)) - low) / (high - low) * (STRIP - 16);
  for (const ns of [low, (low + high) / 2, high].map(Math.exp)) tick(toY(ns), span(Math.round(ns)));
  columns.forEach((column, at) => {
    if (!column) return;
    const [median, most] = column.map(toY);
    mapPen.fillStyle = ink.read; mapPen.fillRect(at * step, most, step - 1, median - most);
    mapPen.fillStyle = ink.ok; mapPen.fillRect(at * step, median - 1, step - 1, 2);
  });
}
