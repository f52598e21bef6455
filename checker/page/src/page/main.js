// Initializes the page and installs its event handlers.
function toViolation() {
  if (run.focus_ns && axis === "time") return show(run.focus_ns.start, run.focus_ns.end);
  if (!evidence.length) {
    if (RUN.violation !== null && axis === "time") show(RUN.violation - SECOND / 4, RUN.violation + SECOND / 4);
    return;
  }
  // Focus on the end of the evidence, where the violation is. A watch creation may be much earlier.
  const ends = evidence.map((record) => record.ret ?? record.call), last = Math.max(...ends);
  const whole = run.is_jepsen || axis !== "time" || last - Math.min(...evidence.map((record) => record.call)) < 10 * SECOND;
  const operations = evidence.filter((record) => record.op !== CREATE);
  const near = whole && operations.length === evidence.length ? evidence
    : operations.filter((record, at) => whole || last - (record.ret ?? record.call) < 2 * SECOND);
  const list = near.length ? near : evidence;
  hold(list.includes(evidence[0]) ? evidence[0] : list[0]);
  focus(list);
}

/** Index of the finding time shown last. `toNextFound` cycles through them, earliest first. */
let foundPlace = -1;
function toNextFound() {
  if (axis !== "time" || found.length < 2) return toViolation();
  foundPlace = (foundPlace + 1) % found.length;
  el("first").textContent = `Violation ${foundPlace + 1} of ${found.length}`;
  if (found[foundPlace] === RUN.violation) return toViolation();
  show(found[foundPlace] - SECOND / 4, found[foundPlace] + SECOND / 4);
}

function legend() {
  const entry = (words, paint) => {
    const swatch = make("canvas", { ariaHidden: "true" }), context = swatch.getContext("2d");
    fit(swatch, context, 26, 14);
    paint(context);
    el("legend").append(make("span", {}, swatch, words));
  };
  const fill = (colour) => (context) => { context.fillStyle = colour; context.fillRect(2, 2, 22, 10); };
  el("legend").replaceChildren();
  entry("write", fill(ink.ok));
  entry("read", fill(ink.read));
  if (run.unchecked.length) entry("succeeded, but not checked", fill(ink.unchecked));
  entry("unknown: may have happened", (context) => {
    context.fillStyle = hatch(ink.unknown); context.fillRect(2, 2, 22, 10);
    context.strokeStyle = ink.unknown; context.strokeRect(2.5, 2.5, 21, 9);
  });
  entry("fail: did not happen", (context) => { context.strokeStyle = ink.fail; context.lineWidth = 1.3; context.strokeRect(2.5, 2.5, 21, 9); });
  const watched = records.some((record) => record.kind === 5);
  if (watched) entry("watch response with events", (context) => { context.fillStyle = ink.watch; for (const x of [6, 12, 18]) context.fillRect(x, 1, 2, 12); });
  if (watched) entry("watch start (▶) and end (✕)", (context) => {
    context.fillStyle = context.strokeStyle = ink.watch; context.beginPath(); context.moveTo(2, 2); context.lineTo(11, 7); context.lineTo(2, 12); context.fill();
    context.lineWidth = 1.8; context.beginPath(); context.moveTo(15, 3); context.lineTo(23, 11); context.moveTo(23, 3); context.lineTo(15, 11); context.stroke();
  });
  if (watched) entry("watch progress or create response", (context) => { context.strokeStyle = ink.watch; context.beginPath(); context.arc(13, 7, 3, 0, 7); context.stroke(); });
  if (hasLatency) entry("overview: latency, median and p99 (log scale)", (context) => {
    context.fillStyle = ink.read; context.fillRect(4, 2, 4, 8); context.fillRect(11, 4, 4, 7); context.fillRect(18, 1, 4, 10);
    context.fillStyle = ink.ok; for (const x of [4, 11, 18]) context.fillRect(x, 10, 4, 2);
  });
  if (run.roles.length) entry("leader", fill(ink.leader));
  if (run.roles.some(({ role }) => role.endsWith("candidate"))) entry("candidate", fill(ink.unknown));
  if (run.progress.length) entry("Raft log: durable index (area), commit index (line)", (context) => {
    context.fillStyle = ink.read; context.fillRect(2, 6, 22, 7); context.strokeStyle = ink.ink; context.beginPath();
    context.moveTo(2, 9.5); context.lineTo(12, 9.5); context.lineTo(12, 4.5); context.lineTo(24, 4.5); context.stroke();
  });
  if (members.some(({ was }) => was.some((now) => now.overruled < now.end))) entry("stale leader", (context) => {
    context.fillStyle = hatch(ink.unknown); context.fillRect(2, 2, 22, 10);
    context.strokeStyle = ink.unknown; context.strokeRect(2.5, 2.5, 21, 9);
  });
  if (messages.length) entry("Raft message (✕ if lost)", (context) => {
    context.strokeStyle = context.fillStyle = ink.leader; context.beginPath(); context.moveTo(3, 2); context.lineTo(19, 11); context.stroke();
    context.beginPath(); context.moveTo(22, 13); context.lineTo(15, 12.5); context.lineTo(18.5, 7); context.fill();
  });
  if (faults.some((fault) => fault.instant)) entry("instantaneous fault", (context) => {
    context.fillStyle = ink.process; context.beginPath(); context.moveTo(13, 1); context.lineTo(19, 7); context.lineTo(13, 13); context.lineTo(7, 7); context.fill();
  });
  const stroke = (colour) => (context) => { context.fillStyle = colour; context.fillRect(12, 0, 3, 14); };
  if (found.some(isInside)) entry("overview: violation in a member's internal state", stroke(ink.inside));
  if (!found.every(isInside)) entry("overview: violation visible to clients", stroke(ink.bad));
  const band = (alpha) => (context) => { context.globalAlpha = alpha; fill(ink.process)(context); };
  if (faults.length) entry("fault", band(0.25));
  if (faults.some(isUnneeded)) entry("fault not required for the failure", band(0.07));
  if (ofTopic("exempt").length) entry("exempt from the timed availability checks", (context) => { context.fillStyle = ink.doubt; context.fillRect(2, 6, 22, 2); });
  if (ofTopic("request").length) entry("request", stroke(ink.ok));
  if (annotations.some(isDenied)) entry("denied request", stroke(ink.unknown));
  if (leadUp.length) entry("listed with the finding", (context) => { context.strokeStyle = ink.ink; context.strokeRect(2.5, 2.5, 21, 9); });
  if (clients.some((lane) => lane.proxied)) el("legend").append(make("span", { textContent: "⇢ client of the proxy" }));
  if (members.some(({ down }) => down.length)) entry("down or paused", (context) => { context.fillStyle = hatch(ink.down); context.fillRect(2, 2, 22, 10); });
  if (evidence.length) entry(RUN.verdict === "unknown" ? "inconclusive" : "evidence", (context) => { context.strokeStyle = marking(); context.lineWidth = 2; context.strokeRect(3, 3, 20, 8); });
}

function listen() {
  let drag = null;
  canvas.addEventListener("wheel", (event) => {
    event.preventDefault();
    if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan((event.deltaX || event.deltaY) / 1500);
    else zoom(Math.exp(event.deltaY * 0.0016), toTime(Math.max(event.offsetX, GUTTER)));
  }, { passive: false });
  canvas.addEventListener("pointerdown", (event) => {
    canvas.setPointerCapture(event.pointerId);
    drag = { x: event.clientX, from: view.from, to: view.to, moved: false };
  });
  canvas.addEventListener("pointermove", (event) => {
    if (drag) {
      const by = (drag.x - event.clientX) / scale();
      drag.moved ||= Math.abs(drag.x - event.clientX) > 3;
      if (drag.moved) { view.dragging = true; canvas.classList.add("dragging"); tip(null); show(drag.from + by, drag.to + by); }
      return;
    }
    const found = under(event.offsetX, event.offsetY);
    const [record, message] = [found?.record ?? null, found?.message ?? null];
    if (view.hover !== record || view.message !== message) { view.hover = record; view.message = message; redraw(); }
    canvas.classList.toggle("over", Boolean(found?.record || found?.fault));
    tip(found, event.clientX, event.clientY);
  });
  canvas.addEventListener("pointerup", (event) => {
    if (drag && !drag.moved) {
      const found = under(event.offsetX, event.offsetY);
      if (found?.record) hold(found.record);
      else if (found?.fault) { const room = Math.max((found.fault.end - found.fault.start) * 0.3, SECOND / 2); show(found.fault.start - room, found.fault.end + room); }
      else hold(null);
    }
    drag = null;
    view.dragging = false;
    canvas.classList.remove("dragging");
    layout();
    redraw();
  });
  canvas.addEventListener("pointerleave", () => { view.hover = null; tip(null); redraw(); });
  canvas.addEventListener("dblclick", (event) => zoom(0.2, toTime(event.offsetX)));
  const seek = (event) => {
    if (!(event.buttons & 1)) return;
    const [first, last] = mapExtent();
    const at = first + event.offsetX / map.clientWidth * (last - first), half = (view.to - view.from) / 2;
    const all = view.to - view.from >= (extent[axis][1] - extent[axis][0]) * 0.999;
    if (all) show(at - (last - first) / 20, at + (last - first) / 20); else show(at - half, at + half);
  };
  map.addEventListener("pointerdown", (event) => { map.setPointerCapture(event.pointerId); seek(event); });
  map.addEventListener("pointermove", seek);
  el("search").addEventListener("input", (event) => { filter.text = event.target.value; filtered(); });
  el("search").addEventListener("keydown", (event) => {
    if (event.key !== "Enter") return;
    const after = view.held?.shown ? view.held.call : -1;
    const next = records.find((record) => record.shown && record.call > after) ?? records.find((record) => record.shown);
    if (next) { hold(next); focus([next]); }
  });
  el("lane").addEventListener("change", (event) => { filter.lane = Number(event.target.value); filtered(); });
  el("axis").addEventListener("change", (event) => rearrange(event.target.value, grouping));
  el("group").addEventListener("change", (event) => rearrange(axis, event.target.value));
  el("in").addEventListener("click", () => zoom(0.5));
  el("out").addEventListener("click", () => zoom(2));
  el("fit").addEventListener("click", () => show(...extent[axis]));
  el("first").addEventListener("click", toNextFound);
  el("copy").addEventListener("click", () => copied(el("copy"), RUN.repro));
  document.addEventListener("keydown", (event) => {
    // Ignore shortcuts while a search field or dropdown has focus.
    if (event.target.matches("select, input[type=search]") && event.key !== "Escape") return;
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const keys = { "+": () => zoom(0.5), "=": () => zoom(0.5), "-": () => zoom(2), 0: () => show(...extent[axis]),
      ArrowLeft: () => pan(-0.2), ArrowRight: () => pan(0.2), v: toNextFound, n: () => neighbour(1),
      p: () => neighbour(-1), Escape: () => hold(null) };
    if (event.target === canvas) Object.assign(keys, { ArrowUp: () => beside(-1), ArrowDown: () => beside(1) });
    if (keys[event.key]) { event.preventDefault(); keys[event.key](); }
  });
  const dark = matchMedia("(prefers-color-scheme: dark)");
  const theme = (on) => { document.documentElement.classList.toggle("dark", on); readColours(); legend(); redraw(); };
  dark.addEventListener("change", () => theme(dark.matches));
  el("theme").addEventListener("click", () => theme(!document.documentElement.classList.contains("dark")));
  new ResizeObserver(redraw).observe(canvas);
  theme(dark.matches || wishes.includes("dark"));
}

fillHead();
fillFindings();
fillNotes();
fillWhy();
fillTools();
layout();
listen();
fillTabs();
filtered();
if (wishes.includes("member")) rearrange(axis, el("group").value = "member");
if (wishes.includes("revision")) rearrange(el("axis").value = "revision", grouping);
// By default, zoom to the violation, or to the convergence phase if the cluster did not converge. Show the whole
// run for other verdicts.
if (RUN.verdict === "no_convergence" && run.traffic_end_ns !== null && !wishes.includes("whole")) show(run.traffic_end_ns - SECOND, RUN.end);
if (!followAddress() && (wishes.includes("violation") || ((run.focus_ns || RUN.verdict === "broken") && !wishes.includes("whole")))) toViolation();
