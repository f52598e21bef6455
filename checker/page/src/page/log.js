// The member log tab, with filters for text, member, level and the visible time range.
const LOG_MOST = 600;
const LOG_BEFORE = 100;
let parsed = null;
/** Parses lines like ` 30.963548 m1  log   INFO  node::event_loop elected`. Other lines continue the previous one. */
function logLines() {
  if (parsed) return parsed;
  parsed = [];
  for (const line of run.log.split("\n")) {
    const [, at, who, level, room, words] = /^ *([\d.]+) (\S+) +log +(\S+) +(\S+) (.*)$/.exec(line) ?? [];
    if (at) parsed.push({ at: Math.round(at * SECOND), who, level, room, words });
    else if (line && parsed.length) parsed.at(-1).words += " " + line.trim();
  }
  return parsed;
}

const logView = { text: "", who: "", warnings: false, stretch: false, list: null, note: null, shown: "" };
function showLog(panel) {
  const field = (node, event, name, value) => { node.addEventListener(event, () => { logView[name] = value(node); refreshLog(); }); return node; };
  const hosts = [...new Set(logLines().map((line) => line.who))].sort();
  const who = make("select", { ariaLabel: "Filter by member" }, make("option", { value: "", textContent: "all members" }),
    ...hosts.map((host) => make("option", { value: host, textContent: host })));
  const box = (name, words) => make("label", {}, field(make("input", { type: "checkbox" }), "change", name, (node) => node.checked), " " + words);
  logView.list = make("div", { className: "log mono" });
  logView.note = make("p", { className: "quiet" });
  panel.append(make("div", { className: "tools" },
    field(make("input", { type: "search", placeholder: "search the log", ariaLabel: "Filter the log" }), "input", "text", (node) => node.value.toLowerCase()),
    field(who, "change", "who", (node) => node.value), box("warnings", "warnings and errors"), box("stretch", "visible time range only")),
  logView.list, logView.note);
  refreshLog();
}
function refreshLog() {
  if (!logView.list) return;
  const { text, who, warnings, stretch } = logView;
  const lines = logLines().filter((line) => (!who || line.who === who) && (!warnings || /WARN|ERROR/.test(line.level))
    && (!stretch || axis !== "time" || line.at >= view.from && line.at <= view.to)
    && (!text || `${line.room} ${line.words}`.toLowerCase().includes(text)));
  // The list opens at the events that led to the finding, and has room for the lines before them.
  const since = VIEW.output[0]?.at_ns ?? run.course[0]?.at_ns ?? RUN.violation ?? 0;
  const opening = lines.filter((line) => line.at < since).length;
  const first = Math.max(0, Math.min(opening - LOG_BEFORE, lines.length - LOG_MOST));
  logView.list.replaceChildren(...lines.slice(first, first + LOG_MOST).map((line) => {
    const row = make("button", { type: "button", className: line.level.toLowerCase(), title: "Go to this time" },
      make("span", { textContent: clock(line.at, SECOND / 1e6) }), make("b", { textContent: line.who }), make("span", { textContent: line.level }),
      make("span", {}, make("i", { textContent: line.room === "output" ? "" : line.room }), " " + line.words));
    row.addEventListener("click", () => visit(line.at));
    row.addEventListener("pointerenter", () => { view.moment = line.at; redraw(); });
    row.addEventListener("pointerleave", () => { view.moment = null; redraw(); });
    return row;
  }));
  const top = logView.list.children[Math.min(opening, lines.length - 1) - first];
  if (top) logView.list.scrollTop += top.getBoundingClientRect().top - logView.list.getBoundingClientRect().top;
  const more = lines.length - LOG_MOST;
  logView.note.textContent = !lines.length ? "No matching log lines." : more > 0 ? `${count(more)} more are not shown: narrow the filter` : "";
}
/** Updates the URL after the view changes, and the log if it is limited to the visible time range. */
function followView() {
  tellAddress();
  const shown = `${view.from} ${view.to} ${axis}`;
  if (!logView.stretch || logView.shown === shown) return;
  logView.shown = shown;
  refreshLog();
}
