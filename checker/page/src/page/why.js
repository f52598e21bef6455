// Shows the results of `why` and `shrink`: when the failure became inevitable, and which faults it requires.
/** The kinds of fault in the shrunk run. It may fail at another repetition of a fault than this run does. */
const keptKinds = new Set(faults.filter((fault) => SHRUNK?.faults.includes(fault.id)).map((fault) => fault.name));
/** Returns whether `why` or `shrink` showed that the first finding does not need a fault. */
function isUnneeded(fault) {
  if (WHY?.checker === RUN.checker) {
    const analyzed = WHY.faults.find(({ id }) => id === fault.id);
    if (analyzed) return analyzed.decided === false;
    if (fault.start > (WHY.certain_ns ?? Infinity)) return true;
  }
  return SHRUNK?.checker === RUN.checker && !keptKinds.has(fault.name);
}
const strengthOf = (fault) => isUnneeded(fault) ? 0.28 : 1;

/** Renders the analysis results and the suggested next commands. */
function fillWhy() {
  const { commands } = run;
  if (!commands.why || !RUN.findings.length) return;
  const learnt = [...WHY ? toldWhy() : [], ...SHRUNK ? [toldShrunk()] : []];
  const aside = make("div", { className: "why" });
  if (learnt.length) aside.append(make("h2", { textContent: "Why" }), ...learnt);
  // The commands refer to the finding that is shown first.
  const { checker } = RUN.findings[0], about = ` --check ${checker}`;
  const isSmall = !commands.shrink || (SHRUNK?.complete && SHRUNK.checker === checker);
  const next = [["Reproduce this run", commands.again], ["Shrink to a minimal failing run", !isSmall && commands.shrink + about],
    ["Find when the failure became inevitable, and which faults caused it", WHY?.checker !== checker && commands.why + about],
    ["Export the disk as it was after the crash", commands.export],
    ["Show all nodes and clients just before the violation", RUN.findings[0].at_ns !== null && `${commands.replay} --before-violation${about}`],
    ["Tell whether a change has fixed it", commands.verify]];
  aside.append(make("div", { className: "next" }, ...next.filter(([, command]) => command).flatMap(([words, command]) => {
    const copy = make("button", { type: "button", textContent: "Copy" });
    copy.addEventListener("click", () => copied(copy, command));
    return [make("span", { textContent: words }), copy, make("code", { textContent: command })];
  })));
  el("findings").append(aside);
}
function toldWhy() {
  const { certain_ns: certain, shown_ns: seen, futures, before, faults, events, checker } = WHY;
  const decided = faults.filter((fault) => fault.decided);
  const all = `${futures} of ${futures} reseeded continuations failed the same way`;
  const since = certain === null && !before ? `The analysis timed out before finding when the ${checker} failure became inevitable.`
    : certain === null ? `The ${checker} failure was not inevitable until it occurred: just before it, ${before.failing ?? "not all"} of ${futures} reseeded continuations failed the same way.`
    : !before ? `The ${checker} failure was inevitable from the start: ${futures} of ${futures} reseeded runs without faults failed the same way.`
    : certain - before.at_ns > SECOND / 50 ? `The ${checker} failure became inevitable between ${clock(before.at_ns)} and ${clock(certain)}, when ${all}.`
    : `The ${checker} failure became inevitable at ${clock(certain, SECOND / 1e6)}${seen === null ? "" : `, ${span(seen - certain)} before it was detected`}: ${all}`
      + `${before.failing === null ? "" : `, compared with ${before.failing} of ${futures} when starting ${span(certain - before.at_ns)} earlier`}.`;
  const open = faults.filter((fault) => fault.decided === null);
  const list = (some) => some.map((fault) => `${fault.name.replaceAll("_", " ")} on ${withNames(fault.target)} at ${clock(fault.start_ns)}`).join(", ");
  const by = (decided.length ? ` Caused by ${list(decided)}.` : "") + (open.length ? ` Either a cause or a shift in timing: ${list(open)}.` : "")
    || (faults.length && !WHY.not_asked ? " It also occurs without these faults." : "");
  const told = make("p", {}, since + by);
  if (certain) {
    const show = make("button", { type: "button", textContent: "Show" });
    show.addEventListener("click", () => visit(certain));
    told.append(" ", show);
  }
  const [past, future] = events;
  return [told, make("details", {}, make("summary", { textContent: `Events around ${certain ? "that time" : "the violation"}` }),
    make("pre", { className: "mono", textContent: [...past, `---------- failure ${certain ? "inevitable from here" : "detected"}`, ...future].join("\n") }))];
}
function toldShrunk() {
  const { left, before, complete, page, checker } = SHRUNK;
  const told = make("p", {}, `The smallest run with the same failure has ${left}; this one has ${before}.${complete ? "" : " Shrinking stopped early."} `);
  if (page) told.append(make("a", { href: `${encodeURI(page)}#finding=${checker}`, textContent: "Open its report" }));
  return told;
}

/** Marks the time at which the failure became inevitable. */
function drawCertain() {
  if (!WHY?.certain_ns || axis !== "time") return;
  const x = toX(WHY.certain_ns);
  if (x < GUTTER - 2 || x > view.width) return;
  pen.strokeStyle = pen.fillStyle = ink.doubt;
  pen.setLineDash([2, 3]);
  pen.beginPath(); pen.moveTo(x, rows.axis.h - 4); pen.lineTo(x, rows.bottom); pen.stroke();
  pen.setLineDash([]);
  flag("failure inevitable", x, ink.doubt, ink["on-doubt"], true);
}
