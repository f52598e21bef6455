// Raft messages, drawn as arrows between member rows when few enough are in view.
const MESSAGES_MOST = 240, WORDS_MOST = 26, LONGEST_VIEW = SECOND;
const messages = run.messages.sent.map(([at, took, from, to, words]) => {
  const [, term, body] = /^t(\d+) (.*)$/.exec(run.messages.words[words]) ?? [null, "", run.messages.words[words]];
  return { at, end: took < 0 ? null : at + took, from, to, term, body, vote: body.includes("Vote") || body === "TimeoutNow" };
});

/** Returns the messages to draw: all visible ones, only votes if those are too many, or else none. */
function messagesInView() {
  if (axis !== "time" || !rows.members.length || view.to - view.from > LONGEST_VIEW) return [];
  const seen = [];
  let votes = 0;
  for (const one of messages) {
    if (one.at > view.to) break;
    if ((one.end ?? one.at) < view.from) continue;
    seen.push(one);
    votes += one.vote ? 1 : 0;
  }
  return seen.length <= MESSAGES_MOST ? seen : votes <= MESSAGES_MOST ? seen.filter((one) => one.vote) : [];
}

/** Returns whether member rows need extra spacing for message arrows. */
const isSpread = () => messagesInView().length > 0;

const inkOfMessage = ({ vote, body }) => vote ? ink.unknown : body.startsWith("Heartbeat") ? ink.fail : ink.leader;

/** Returns the canvas coordinates of a message's arrow. A lost message gets a short stub. */
function way({ at, end, from, to }) {
  const sender = rows.members[from - 1], receiver = rows.members[to - 1];
  if (!sender || !receiver) return null;
  const down = to > from, top = down ? sender.y + sender.h : sender.y, foot = down ? receiver.y : receiver.y + receiver.h;
  const left = toX(at);
  return end === null ? [left, top, left + 10, top + Math.sign(foot - top) * 12] : [left, top, toX(end), foot];
}

function drawMessages() {
  const seen = messagesInView(), named = seen.length <= WORDS_MOST && view.spread, ends = new Map();
  for (const one of seen) {
    const line = way(one);
    if (!line) continue;
    const [x, y, toward, foot] = line, hovered = view.message === one;
    pen.strokeStyle = pen.fillStyle = hovered ? ink.ink : inkOfMessage(one);
    pen.lineWidth = hovered ? 2 : 1.2;
    pen.beginPath(); pen.moveTo(x, y); pen.lineTo(toward, foot); pen.stroke();
    if (one.end === null) {
      pen.beginPath();
      pen.moveTo(toward - 3, foot - 3); pen.lineTo(toward + 3, foot + 3); pen.moveTo(toward + 3, foot - 3); pen.lineTo(toward - 3, foot + 3);
      pen.stroke();
    } else {
      const turn = Math.atan2(foot - y, toward - x);
      pen.beginPath(); pen.moveTo(toward, foot);
      for (const side of [-0.42, 0.42]) pen.lineTo(toward - 7 * Math.cos(turn + side), foot - 7 * Math.sin(turn + side));
      pen.fill();
    }
    // Put the label near the arrow's start, clear of the log index graph and of other labels.
    const at = y + (foot > y ? 20 : -8), left = Math.max(x, GUTTER) + 6;
    if (named && left > (ends.get(at) ?? 0)) {
      const { width } = pen.measureText(one.body);
      pen.fillStyle = ink.card; pen.globalAlpha = 0.75; pen.fillRect(left - 2, at - 7, width + 4, 14); pen.globalAlpha = 1;
      text(one.body, left, at, ink.quiet);
      ends.set(at, left + width + 8);
    }
  }
  pen.lineWidth = 1;
  if (view.spread) drawWhatIsLeftOut();
}

/** Warns if messages in view were omitted. For long runs, the page has only votes and messages near findings. */
function drawWhatIsLeftOut() {
  const isWhole = run.messages.whole.some(([from, to]) => from <= view.from && view.to <= to);
  if (isWhole || rows.members.length < 2) return;
  const row = rows.members[0];
  text("some messages in this time range are omitted", GUTTER + 6, row.y + row.h + 22, ink.quiet);
}

/** Returns the message at a canvas position, if any. */
function messageAt(x, y) {
  let best = null, distance = 5;
  for (const one of messagesInView()) {
    const ends = way(one);
    if (!ends) continue;
    const [left, top, right, foot] = ends, length = (right - left) ** 2 + (foot - top) ** 2;
    const along = Math.max(0, Math.min(1, ((x - left) * (right - left) + (y - top) * (foot - top)) / length));
    const away = Math.hypot(x - left - along * (right - left), y - top - along * (foot - top));
    if (away < distance) { best = one; distance = away; }
  }
  return best;
}
function describeMessage({ from, to, term, body, at, end }) {
  return [make("b", { textContent: `m${from} → m${to}` }), ` ${body}, term ${term}`,
    make("div", { className: "dim", textContent: `sent at ${clock(at, SECOND / 1e6)}, ${end === null ? "never arrived" : `${span(end - at)} in flight`}` })];
}
