// The HTML around the timeline: header, findings, filters, tooltip and the selected operation's details.
const el = (id) => document.getElementById(id);
function make(tag, properties = {}, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}
const count = (number) => number.toLocaleString("en");

function fillHead() {
  const badge = el("verdict");
  badge.textContent = RUN.verdict.replaceAll("_", " ");
  badge.classList.add(RUN.verdict);
  el("title").textContent = RUN.title;
  el("subtitle").textContent = VIEW.subject;
  el("repro").textContent = RUN.repro;
  // Hide the repro command if the findings section already lists it.
  el("repro").parentElement.hidden = Boolean(run.commands.why && RUN.findings.length);
  const figure = (name, value, small = "", ...more) => el("figures").append(
    make("div", {}, make("dt", { textContent: name }),
      make("dd", {}, value, make("small", { textContent: small }), ...more)));
  const [ok, fail, unknown] = RUN.operations;
  const split = make("div", { className: "split" });
  for (const [part, colour] of [[ok, "ok"], [fail, "fail"], [unknown, "unknown"]]) {
    if (part) split.append(make("span", { style: `flex: ${part}; min-width: 3px; background: var(--${colour})` }));
  }
  figure("operations", count(ok), ` ok · ${count(fail)} fail · ${count(unknown)} unknown`, split);
  for (const [name, value, small] of RUN.figures) figure(name, /^\d+$/.test(value) ? count(Number(value)) : value, small);
}
/** Copies text to the clipboard and briefly shows the result on the button. */
function copied(button, text) {
  const words = button.textContent;
  const say = (said) => { button.textContent = said; setTimeout(() => { button.textContent = words; }, 1500); };
  navigator.clipboard?.writeText(text).then(() => say("Copied"), () => say("Copy failed"));
}

/** Lists the rows of the verdict. A failure has them below the timeline. */
function fillNotes() {
  const line = ([name, words]) => make("p", { className: name.startsWith("not ") ? "" : "checked" },
    make("b", { textContent: name }), make("span", {}, words));
  el("notes").append(...VIEW.summary.map(line));
  if (VIEW.more.length) el("notes").append(make("details", {}, make("summary", { textContent: `Notes: ${VIEW.more.length}` }), ...VIEW.more.map(line)));
  el("notes").hidden = !el("notes").children.length;
  if (RUN.findings.length) el("facts").before(el("notes"));
}

function fillFindings() {
  if (!RUN.findings.length) return;
  el("findings").hidden = false;
  const [first, ...further] = RUN.findings;
  el("found").append(findingCard(first, (record) => record.mark));
  // Group the other findings by checker, since they often share one cause. Client-visible findings come before
  // internal ones, and inconclusive ones come last.
  const groups = new Map();
  for (const finding of further) groups.set(finding.checker, [...(groups.get(finding.checker) ?? []), finding]);
  const rank = ([checker, [{ verdict }]]) => verdict === "unknown" ? 3 : checker === first.checker ? 2 : Number(isObserved(checker));
  for (const [checker, list] of [...groups].sort((a, b) => rank(a) - rank(b))) {
    const times = list.length > 1 ? ` ×${list.length}` : "";
    
    const summary = make("summary", {},  make("b", { textContent: checker + times }), " " + list[0].reason.split("\n")[0]);
    const group = make("details", { className: "finding further " + list[0].verdict }, summary);
    const closer = make("button", { type: "button", className: "closer", textContent: "Highlight its evidence in the timeline" });
    closer.addEventListener("click", () => { location.hash = `finding=${checker}`; location.reload(); });
    if (list[0].records.length) group.append(closer);
    list.slice(0, 20).forEach((finding) => group.append(findingCard(finding, () => "·")));
    if (list.length > 20) group.append(make("p", { className: "quiet", textContent: `and ${list.length - 20} more` }));
    el("found").append(group);
  }
}
function findingCard(finding, mark) {
  const at = finding.at_ns === null ? "" : ` at ${clock(finding.at_ns)}`;
  const isFirst = finding === RUN.findings[0], checks = finding.checker + (isFirst && VIEW.cause ? `, after ${VIEW.cause.checker}` : "");
  const name = (finding.anomaly ? `${finding.anomaly} (${checks})` : checks) + at, head = make("h2", {}, finding.at_ns === null ? name
    : make("button", { type: "button", textContent: name, title: "Go to this time" }));
  if (isFirst) {
    const copy = make("button", { type: "button", className: "copy", textContent: "Copy as text" });
    copy.addEventListener("click", () => copied(copy, story()));
    head.append(copy);
  }
  const hasCycle = finding.checker === "isolation" && run.cycle?.length > 0;
  const prefix = finding.anomaly + ": ", reason = finding.reason.slice(finding.reason.startsWith(prefix) ? prefix.length : 0);
  const card = make("div", { className: "finding " + finding.verdict }, head,
    make("p", { className: "reason", textContent: hasCycle ? reason.split("\n")[0] : reason }));
  if (hasCycle) card.append(cycleFigure(run.cycle));
  // The exit is noticed within a microsecond after its stack is complete.
  const stack = stacks.find((note) => note.from_ns <= finding.at_ns && finding.at_ns <= note.from_ns + 1000);
  if (stack) card.append(make("pre", { className: "stack", tabIndex: 0, textContent: stack.text }));
  if (finding.at_ns !== null) {
    head.firstChild.addEventListener("click", () => visit(finding.at_ns));
  }
  const known = finding.records.map((id) => byId.get(id)).filter(Boolean);
  const course = isFirst ? run.course : [];
  if (known.length || course.length) {
    const list = make("div", { className: "evidence" });
    // List the events leading to the finding in time order, then the remaining evidence.
    for (const moment of course) {
      const at = known.findIndex((record) => record.id === moment.record);
      list.append(at < 0 ? momentRow(moment) : evidenceRow(known[at], mark(known[at]), known));
    }
    known.sort((a, b) => a.call - b.call);
    const told = new Set(course.map((moment) => moment.record));
    known.slice(0, 40).forEach((record) => told.has(record.id) || list.append(evidenceRow(record, mark(record), known)));
    card.append(list);
    if (known.length > 40) card.append(make("p", { className: "quiet", textContent: `and ${known.length - 40} more` }));
  }
  if (isFirst && VIEW.output.length) {
    card.append(make("p", { className: "quiet", textContent: "Warnings and errors that the nodes printed" }),
      make("div", { className: "evidence" }, ...VIEW.output.map((line) => momentRow({ ...line, isOutput: true }))));
  }
  return card;
}
/** Builds a row for an event that is not an operation, such as a fault, election or stop. */
function momentRow({ at_ns: at, words, topic, isOutput }) {
  const tag = topic ? make("b", { textContent: topic.name + " ", style: `color: var(--${topic.colour})` }) : "";
  const row = make("button", { type: "button", title: "Go to this time" }, make("span"),
    make("span", { className: "when", textContent: clock(at, SECOND / 1e6) }),
    make("span", { className: isOutput ? "moment output" : "moment" }, tag, words));
  row.addEventListener("click", () => visit(at));
  return row;
}
function evidenceRow(record, mark, all) {
  const row = make("button", { type: "button" },
    make("span", { className: "mark", textContent: mark }),
    make("span", { className: "when", textContent: clock(record.call, SECOND / 1e6) }),
    make("span", { textContent: `${run.is_jepsen ? "line " : "#"}${record.id} ${who(record)}` }),
    make("span", {}, make("b", { textContent: record.ask }), ` — ${OUTCOMES[record.out]}, ${say(record)}`));
  // On hover or focus, highlight the record and show its tooltip.
  const point = () => {
    view.hover = record;
    // Put the tooltip to the right of the row's text, or below the list, so that it covers no row.
    const words = document.createRange();
    words.selectNodeContents(row.lastChild);
    const at = row.getBoundingClientRect(), end = words.getBoundingClientRect().right;
    tip({ record }, end, at.top - 18);
    const box = el("tip").getBoundingClientRect();
    if (box.left < end) tip({ record }, at.left + 40, row.parentElement.getBoundingClientRect().bottom - 14);
    redraw();
  };
  const leave = () => { view.hover = null; tip(null); redraw(); };
  row.addEventListener("pointerenter", point);
  row.addEventListener("focus", () => { if (row.matches(":focus-visible")) point(); });
  for (const name of ["pointerleave", "blur"]) row.addEventListener(name, leave);
  row.addEventListener("click", () => {
    tip(null);
    hold(record);
    // Do not zoom out to include watch creations, which may be much earlier.
    focus(all.filter((other) => other === record || (other.op !== CREATE
      && (axis === "revision" || run.is_jepsen || Math.abs(other.call - record.call) < 2 * SECOND))));
    canvas.scrollIntoView({ block: "nearest", behavior: "smooth" });
  });
  return row;
}

function fillTools() {
  const select = el("lane");
  select.append(make("option", { value: "-1", textContent: "all clients" }));
  clients.forEach((lane, at) => select.append(make("option", { value: at, textContent: lane.name })));
  const chip = (into, words, colour, state, at) => {
    const input = make("input", { type: "checkbox", checked: true });
    input.addEventListener("change", () => { state[at] = input.checked; filtered(); });
    const mark = colour ? [make("i", { style: `background: var(--${colour})` })] : [];
    into.append(make("label", {}, input, ...mark, words));
  };
  const kinds = new Set(records.map((record) => record.kind));
  el("group").hidden = !RUN.members;
  el("axis").hidden = !records.some((record) => record.rev !== null);
  KINDS.forEach((name, at) => kinds.has(at) && kinds.size > 1 && !run.is_jepsen && chip(el("kinds"), name, null, filter.kinds, at));
  OUTCOMES.forEach((name, at) => chip(el("outcomes"), name, name, filter.outcomes, at));
  el("first").hidden = RUN.violation === null && !evidence.length;
  if (found.length > 1) el("first").title = `Shortcut: v. Steps through ${found.length} findings in time order`;
  if (RUN.verdict === "unknown") el("first").textContent = "Inconclusive operations";
  el("first").classList.toggle("doubt", RUN.verdict === "unknown");
}
let filterCount = 0;
function filtered() {
  applyFilter();
  filterCount += 1;
  el("count").textContent = shown === records.length ? `${count(shown)} record${shown === 1 ? "" : "s"}` : `${count(shown)} of ${count(records.length)}`;
  layout();
  redraw();
}

/** Renders the keys that a write changed, one per line. */
function diff(record) {
  const list = changed(record);
  if (!list.length) return [];
  const lines = list.map(({ key, before, after, more }) => more
    ? make("div", { textContent: `and ${count(more)} more` })
    : make("div", {}, make("b", { textContent: key }), ": ", make("span", { className: "was", textContent: before }),
      " → ", make("span", { className: "now", textContent: after })));
  const later = RUN.hole !== null && record.rev > RUN.hole;
  const doubt = later ? [make("div", { className: "dim", textContent:
    `old values may be out of date: the write at revision ${RUN.hole} is unknown` })] : [];
  return [make("div", { className: "diff" }, make("div", { className: "dim", textContent: `changed in revision ${record.rev}` }),
    ...lines, ...doubt)];
}
function describe(record) {
  const length = record.ret === null ? "no response" : record.ret === record.call ? "" : span(record.ret - record.call);
  return [make("b", { textContent: record.ask }),
    make("div", { textContent: `${outcomeOf(record)} — ${say(record)}` }), ...diff(record),
    make("div", { className: "dim", textContent:
      `${run.is_jepsen ? "line " : "#"}${record.id} · ${who(record)} · ${clock(record.call, SECOND / 1e6)}${length && " · " + length}` })];
}
function describeMember({ member, time }) {
  const now = member.was.findLast((now) => now.at <= time && time <= now.end);
  const down = member.down.find((fault) => fault.start <= time && time <= fault.end);
  const stop = member.stops.find((stop) => Math.abs(stop.at - time) < 6 / scale());
  const words = down ? `${down.words || "down"} from ${clock(down.start)} to ${clock(down.end)}`
    : now ? `${now.role}${now.role === "follower" && now.leader ? ` of ${nodeName(now.leader)}` : ""}${run.is_own_model ? "" : ` in term ${now.term}`} since ${clock(now.at)}`
      + (now.overruled < time ? ", unaware of a newer leader" : "") : "";
  // For a member that is down, show its last boot count.
  const life = member.was.findLast((now) => now.at <= time)?.life;
  const parts = [make("b", { textContent: `${nodeName(member.number)}${life ? ` · boot ${life}` : ""}` }), ` ${words}`];
  const step = member.steps.findLast((step) => step.at <= time);
  if (step) parts.push(make("div", { className: "dim", textContent: `entries committed up to ${step.commit}, durable up to ${step.durable}` }));
  const exempt = member.exempt.filter((note) => note.start <= time && time <= note.end);
  parts.push(...exempt.map((note) => make("div", { textContent: "exempt: " + note.text })));
  if (stop) parts.push(make("div", { textContent: "stopped: " + stop.reason }));
  return parts;
}
function describeFault({ fault }) {
  const until = fault.instant ? "" : ` to ${clock(fault.end)} (${span(fault.end - fault.start)})`;
  return [make("b", { textContent: `${fault.words} ${fault.target}` }),
    make("div", { className: "dim", textContent: `fault ${fault.id} · ${clock(fault.start)}${until}` })];
}
function tip(found, x, y) {
  const box = el("tip");
  box.hidden = !found;
  if (!found) return;
  box.replaceChildren(...(found.record ? describe(found.record) : found.fault ? describeFault(found)
    : found.note ? describeNote(found.note) : found.message ? describeMessage(found.message) : describeMember(found)));
  const { width, height } = box.getBoundingClientRect();
  box.style.left = Math.min(x + 14, window.innerWidth - width - 8) + "px";
  box.style.top = (y + 18 + height > window.innerHeight ? y - height - 12 : y + 18) + "px";
}

function hold(record) {
  view.held = record;
  const detail = el("detail");
  // The buttons are rebuilt, so restore focus to the same button, or to the timeline if the panel closes.
  const focused = detail.contains(document.activeElement) ? document.activeElement.title : null;
  detail.hidden = !record;
  if (focused && !record) canvas.focus({ preventScroll: true });
  if (record) {
    const close = make("button", { textContent: "×", title: "Shortcut: Esc", ariaLabel: "Deselect" });
    close.addEventListener("click", () => hold(null));
    const list = make("dl");
    const add = (name, value) => value !== null && value !== "" && list.append(
      make("dt", { textContent: name }), make("dd", { textContent: value }));
    for (const key of C.keys[record.id] ?? []) add("key", key);
    add("outcome", outcomeOf(record) + (record.mark ? `, evidence ${record.mark}` : ""));
    add("client", "c" + record.process);
    const { processes } = clients[record.client], most = 8;
    if (processes.length > 1) add("same lane", processes.slice(0, most).map((one) => "c" + one).join(", ")
      + (processes.length > most ? ` and ${processes.length - most} more` : ""));
    add("member", endpoint(record));
    add("called", clock(record.call, 1e-9 * SECOND));
    add("returned", record.ret === null ? "never" : clock(record.ret, 1e-9 * SECOND));
    if (record.ret !== null && record.ret > record.call) add("took", span(record.ret - record.call));
    add("revision", record.rev === null ? null : record.made ? `${record.rev} (created by this operation)` : record.rev);
    const move = (step, words, key) => {
      const button = make("button", { textContent: words, title: "Shortcut: " + key });
      button.addEventListener("click", () => neighbour(step));
      return button;
    };
    detail.replaceChildren(
      make("h3", {}, run.is_jepsen ? `line ${record.id}` : `#${record.id} ${OP_NAMES[record.op]}`, close),
      make("div", { className: "block mono", textContent: record.ask }),
      make("div", { className: "block mono", textContent: say(record) }), ...diff(record), list,
      make("nav", {}, move(-1, "← previous", "p"), move(1, "next →", "n")));
    if (focused) [...detail.querySelectorAll("button")].find((button) => button.title === focused)?.focus({ preventScroll: true });
  }
  layout();
  redraw();
}
function neighbour(step) {
  const held = view.held;
  if (!held) {
    // Select the first record in view, preferring evidence.
    const seen = records.filter((record) => record.shown && record.to >= view.from && record.from <= view.to);
    const first = seen.find((record) => record.mark) ?? seen[0];
    if (first) hold(first);
    return;
  }
  const list = lanes[held.lane].records;
  let place = held.place + step;
  while (list[place] && !list[place].shown) place += step;
  if (list[place]) reach(list[place]);
}
/** Selects the record closest to the selection in the next non-empty lane above or below. */
function beside(step) {
  const held = view.held;
  if (!held) return neighbour(step);
  const away = (record) => Math.max(record.from - held.to, held.from - record.to, 0);
  for (let at = held.lane + step; lanes[at]; at += step) {
    const list = lanes[at].records.filter((record) => record.shown);
    if (list.length) return reach(list.reduce((best, record) => away(record) < away(best) ? record : best));
  }
}
/** Selects a record and scrolls it into view. */
function reach(record) {
  hold(record);
  if (record.from < view.from || record.from > view.to) {
    const half = (view.to - view.from) / 2;
    show(record.from - half, record.from + half);
  }
  const top = canvas.getBoundingClientRect().top + rows.lanes[record.lane].y, room = 40;
  if (top < room) scrollBy(0, top - room);
  else if (top > innerHeight - room) scrollBy(0, top - innerHeight + room);
}
