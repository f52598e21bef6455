// Events and periods that the history does not show, such as epochs, logins and lock holders.
/** The topics that have a row: its label, its colour, and how many of the latest are listed with a finding of `checks`. */
const TOPICS = {
  epoch: { name: "epochs", colour: "maintenance", recent: 2 },
  proxy: { name: "proxy", colour: "clock", recent: 1 },
  policy: { name: "policy", colour: "operator", recent: 2, checks: "auth." },
  login: { name: "logins", colour: "client", recent: 1, checks: "auth." },
  request: { name: "requests", colour: "ok", recent: 2, checks: "auth." },
  lock: { name: "locks", colour: "watch", recent: 2, checks: "lock." },
  step: { name: "steps", colour: "operator", recent: 0 },
  call: { name: "calls", colour: "client", recent: 0 },
  hold: { name: "holds", colour: "clock", recent: 0 },
  disk: { name: "lost data", colour: "process", recent: 0 },
};
const TRACKS_MAX = 4, TRACK_HEIGHT = 18;
const isDenied = (note) => note.topic === "request" && /\bdenied\b/.test(note.text);
const noteText = (note) => (note.member && !named(note.text).includes(note.member) ? `${nodeName(note.member)}: ` : "") + withNames(note.text);
const noteLine = (note) => noteText(note) + (note.end - note.start > SECOND / 10 ? `, until ${clock(note.end)}` : "");

/** One row per topic. Overlapping periods, such as two holders of a lock, get separate tracks. */
const topicRows = Object.entries(TOPICS).map(([topic, style]) => {
  const notes = ofTopic(topic), ends = [0];
  for (const note of notes) {
    const free = ends.findIndex((end) => end <= note.start);
    note.track = free >= 0 ? free : ends.length < TRACKS_MAX ? ends.length : ends.indexOf(Math.min(...ends));
    ends[note.track] = Math.max(ends[note.track] ?? 0, note.end);
  }
  return { ...style, topic, notes, tracks: ends.map((_, track) => notes.filter((note) => note.track === track)) };
}).filter(({ topic, notes }) => notes.length || (topic === "proxy" && records.some(isProxied)));

/** The annotations that lead to the first finding: each topic's latest, and the one that best matches its message. */
const leadUp = (() => {
  if (RUN.violation === null || !RUN.findings.length) return [];
  // Names of users, roles and keys contain a digit or a slash.
  const namesIn = (words) => new Set(words.match(/[a-z/][\w/-]*[\d/]/gi));
  const names = namesIn(RUN.findings[0].reason);
  const shared = (note) => [...namesIn(note.text)].filter((name) => names.has(name) && !/^m\d+$/.test(name)).length;
  return topicRows.filter(({ recent }) => recent).flatMap(({ notes, recent, checks = "" }) => {
    const before = notes.filter((note) => note.start <= RUN.violation);
    const best = before.filter(shared).sort((a, b) => shared(a) - shared(b)).slice(-1);
    // With a finding of another check, only what happened just before it is of interest.
    const latest = RUN.checker.startsWith(checks) ? before.slice(-recent) : before.slice(-1).filter((note) => RUN.violation - note.start < SECOND / 10);
    return [...new Set([...best, ...latest])];
  });
})();
run.course = [...run.course, ...leadUp.map((note) => ({ at_ns: note.start, words: noteLine(note), topic: TOPICS[note.topic] }))]
  .sort((a, b) => a.at_ns - b.at_ns);

function drawTopic(row, at) {
  const { tracks, colour } = topicRows[at];
  pen.fillStyle = ink.line;
  pen.fillRect(GUTTER, row.y + row.h, view.width, 1);
  tracks.forEach((notes, track) => notes.forEach((note, place) => {
    if (note.end < view.from || note.start > view.to) return;
    const y = row.y + track * TRACK_HEIGHT, height = TRACK_HEIGHT - 2;
    const left = Math.max(toX(note.start), GUTTER), width = Math.max(Math.min(toX(note.end), view.width) - left, 2);
    pen.fillStyle = ink[isDenied(note) ? "unknown" : colour];
    pen.fillRect(left, y, 2, height);
    pen.globalAlpha = 0.2; pen.fillRect(left, y, width, height); pen.globalAlpha = 1;
    if (leadUp.includes(note)) { pen.strokeStyle = ink.ink; pen.strokeRect(left - 1.5, y - 0.5, width + 3, height + 1); }
    const until = Math.min(toX(notes[place + 1]?.start ?? RUN.end) - 3, view.width);
    if (until - left > 60) label(noteText(note), left, until, y + height / 2, ink.ink);
  }));
}
/** Draws a line above a member's row while it is exempt from the timed availability checks. */
function drawExempt(member, row) {
  pen.fillStyle = ink.doubt;
  for (const { start, end } of member.exempt) pen.fillRect(toX(start), row.y - 2, toX(end) - toX(start), 2);
}

/** Returns the annotation at a position, preferring the shortest. */
function noteAt(time, y, slack) {
  const at = rows.topics.findIndex((row) => y >= row.y && y < row.y + row.h);
  const notes = at < 0 ? [] : topicRows[at].tracks[Math.floor((y - rows.topics[at].y) / TRACK_HEIGHT)];
  const away = (note) => Math.abs(note.start - time) + Math.abs(note.end - time);
  return notes.filter((note) => note.start - slack <= time && time <= note.end + slack).sort((a, b) => away(a) - away(b))[0];
}
function describeNote(note) {
  const length = note.end > note.start ? ` · ${span(note.end - note.start)}` : "";
  return [make("b", { textContent: noteText(note) }), make("div", { className: "dim", textContent: clock(note.start, SECOND / 1e6) + length })];
}

/** Fills the tab that lists all annotations. */
function showAnnotations(panel) {
  const search = make("input", { type: "search", placeholder: "topic, user, key or member", ariaLabel: "Filter the events" });
  const list = make("div", { className: "evidence events" });
  const lines = annotations.map((note) => ({ at_ns: note.start, words: `${note.topic}: ${noteLine(note)}` }));
  const refresh = () => list.replaceChildren(...lines.filter(({ words }) => words.toLowerCase().includes(search.value.toLowerCase())).map(momentRow));
  search.addEventListener("input", refresh);
  panel.append(search, list);
  refresh();
}
