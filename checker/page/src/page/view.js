// The viewport: the visible range, row layout and hit testing.
const GUTTER = Math.max(74, ...Object.values(run.names).map((name) => Math.min(name.length, 20) * 7 + 16));
const view = { from: extent.time[0], to: extent.time[1], width: 800, height: 0, hover: null, held: null, filtered: false,
  spread: false, dragging: false, message: null, moment: null };
const rows = { axis: { y: 0, h: 24 }, phase: null, faults: [], members: [], topics: [], lanes: [], folded: null, bottom: 0 };

/** Packs faults and their labels into as few tracks as the current zoom allows. Returns the number of tracks. */
function pack() {
  const tracks = [];
  for (const fault of faults) {
    // The label goes inside the bar if it fits, and after it otherwise.
    const name = (fault.words.length + fault.target.length + 3) * 6.8 / scale();
    const until = fault.end - fault.start >= name ? fault.end : fault.end + name;
    const free = tracks.findIndex((last) => last.until <= fault.start);
    if (free >= 0) tracks[free].next = fault;
    Object.assign(fault, { track: free < 0 ? tracks.length : free, next: null, until });
    tracks[fault.track] = fault;
  }
  return tracks.length;
}

/** Returns whether a lane has evidence, the selected record, or a record that the view and the filter show. */
function isNeeded(lane, at) {
  if (view.held?.lane === at || evidence.some((record) => record.lane === at)) return true;
  for (let place = firstFrom(lane, view.from); lane.records[place]?.from <= view.to; place += 1) {
    if (lane.records[place].shown && lane.records[place].to >= view.from) return true;
  }
  return false;
}
const hasFaultInView = (track) => (view.dragging && rows.faults[track]?.h > 0)
  || faults.some((fault) => fault.track === track && fault.until >= view.from && fault.start <= view.to);
/** Folds the rows that are empty in the visible range. During a drag none folds, so that the rows stay in place. */
function fold() {
  const set = (row, isEmpty) => { row.folded = isEmpty && (row.folded || !view.dragging); };
  lanes.forEach((lane, at) => set(lane, !isNeeded(lane, at)));
  // Members beyond the plan's, such as those of a drill, have a row only from their first start.
  for (const member of members.slice(RUN.members)) set(member, member.was[0]?.at > view.to);
  // Beside those, the plan's members are of no interest once they are stopped for good.
  const hasLater = members.slice(RUN.members).some((member) => member.isUsed && !member.folded);
  for (const member of members.slice(0, RUN.members)) {
    set(member, hasLater && member.down.some((down) => down.topic && down.start <= view.from && down.end >= RUN.end));
  }
  for (const row of topicRows) {
    set(row, row.topic !== "proxy" && !row.notes.some((note) => note.end >= view.from && note.start <= view.to));
  }
}

/** Computes each row's position and height. Lanes get thinner as their number grows. */
function layout() {
  view.width = canvas.clientWidth || view.width;
  fold();
  let y = rows.axis.h + 4;
  const put = (h, gap = 0) => { const row = { y, h }; y += h + gap; return row; };
  const time = axis === "time";
  rows.phase = time && run.traffic_end_ns !== null && run.traffic_end_ns < RUN.end ? put(15) : null;
  rows.faults = time ? Array.from({ length: pack() }, (_, track) => hasFaultInView(track) ? put(18, 3) : put(0)) : [];
  y += rows.faults.some((row) => row.h) ? 9 : 0;
  rows.members = time ? members.map(({ isUsed, folded }) => !isUsed || folded ? put(0) : put(run.roles.length ? 26 : 20, view.spread ? 44 : run.progress.length ? 16 : 4)) : [];
  rows.topics = time ? topicRows.map(({ tracks, folded }) => folded ? put(0) : put(tracks.length * TRACK_HEIGHT, 4)) : [];
  y += rows.members.length ? 9 : 0;
  const open = lanes.filter((lane) => !lane.folded).length;
  const height = Math.max(3, Math.min(24, Math.floor(1600 / open)));
  let above = null;
  rows.lanes = lanes.map((lane) => {
    if (lane.folded) return put(0);
    if (lane.watch && above && !above.watch) y += 9;
    above = lane;
    return put(lane.watch ? Math.min(17, height) : height, height > 8 ? 4 : 1);
  });
  rows.bottom = y;
  rows.folded = open < lanes.length ? { ...put(20), count: lanes.length - open } : null;
  view.height = y + 2;
}

const scale = () => (view.width - GUTTER - 8) / (view.to - view.from);
const toX = (ns) => GUTTER + (ns - view.from) * scale();
const toTime = (x) => view.from + (x - GUTTER) / scale();

function show(from, to) {
  const [first, last] = extent[axis];
  const least = axis === "revision" || RUN.counted ? 2 : 2000, most = Math.max(last - first, least);
  const length = Math.min(Math.max(to - from, least), most);
  const middle = (from + to) / 2;
  view.from = Math.min(Math.max(middle - length / 2, first), first + most - length);
  view.to = view.from + length;
  view.spread = isSpread();
  layout();
  redraw();
}
/** Shows a half-second window around `at`. */
function visit(at) {
  show(at - SECOND / 4, at + SECOND / 4);
  canvas.scrollIntoView({ block: "nearest" });
}
function zoom(factor, at = (view.from + view.to) / 2) {
  show(at - (at - view.from) * factor, at + (view.to - at) * factor);
}
const pan = (share) => show(view.from + (view.to - view.from) * share, view.to + (view.to - view.from) * share);

/** Zooms to the given records, with a margin on both sides. */
function focus(list) {
  if (!list.length) return;
  const time = axis === "time";
  const from = Math.min(...list.map((record) => record.from));
  const to = Math.max(...list.map((record) => time ? record.ret ?? record.call : record.to));
  const least = !time ? 3 : RUN.counted ? 4 : Math.min(3e6, (RUN.end || 1) / 20);
  const room = Math.max((to - from) * 0.35, least);
  show(from - room, to + room);
}

/** Returns the index of the lane's first record that may be visible at or after `ns`. */
function firstFrom(lane, ns) {
  let low = 0, high = lane.records.length;
  const wanted = ns - lane.longest;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (lane.records[middle].from < wanted) low = middle + 1; else high = middle;
  }
  return low;
}

/** Returns the record, fault, annotation, message or member at a canvas position. */
function under(x, y) {
  if (x < GUTTER) return null;
  const time = toTime(x), slack = 4 / scale();
  for (const fault of rows.faults.length ? faults : []) {
    const row = rows.faults[fault.track];
    if (y >= row.y && y < row.y + row.h && time >= fault.start - slack && time <= fault.end + slack) return { fault };
  }
  for (const [at, row] of rows.members.entries()) {
    if (y >= row.y && y < row.y + row.h) return { member: members[at], time };
  }
  const note = noteAt(time, y, slack);
  if (note) return { note };
  const [first, last] = [rows.members[0], rows.members.at(-1)];
  const message = first && y > first.y && y < last.y && messageAt(x, y);
  if (message) return { message };
  for (const [at, row] of rows.lanes.entries()) {
    if (!row.h || y < row.y - 2 || y >= row.y + row.h + 2) continue;
    let best = null, distance = Infinity;
    const lane = lanes[at];
    for (let place = firstFrom(lane, time - slack); place < lane.records.length; place += 1) {
      const record = lane.records[place];
      if (record.from > time + slack) break;
      if (!record.shown || record.to < time - slack) continue;
      const inside = record.from <= time && time <= record.to;
      const away = inside ? 0 : Math.min(Math.abs(record.from - time), Math.abs(record.to - time));
      // Prefer evidence, then shorter records, which are harder to click.
      const rank = away + (record.to - record.from) * 1e-3 - (record.mark ? slack : 0);
      if (rank < distance) { best = record; distance = rank; }
    }
    if (best) return { record: best };
  }
  return null;
}

let waiting = false;
function redraw() {
  if (waiting) return;
  waiting = true;
  requestAnimationFrame(() => { waiting = false; draw(); drawMap(); followView(); });
}
