// Sharing: keeps the current view in the URL fragment, and formats the first finding as plain text.
/** The flags in the URL fragment, such as `member` or `dark`. */
const wishes = location.hash.slice(1).split("&").filter((word) => word && !word.includes("="));
const asked = new URLSearchParams(location.hash.slice(1));
let told = null;
function tellAddress() {
  clearTimeout(told);
  told = setTimeout(() => {
    const seconds = (ns) => ((ns + RUN.base) / SECOND).toFixed(6), all = view.from <= extent[axis][0] && view.to >= extent[axis][1];
    const words = [...wishes.filter((word) => word === "dark"), grouping === "member" && "member", axis === "revision" && "revision",
      all ? "whole" : axis === "time" && !RUN.counted && `t=${seconds(view.from)}-${seconds(view.to)}`, view.held && `op=${view.held.id}`, wanted && `finding=${wanted}`];
    history.replaceState(null, "", "#" + words.filter(Boolean).join("&"));
  }, 400);
}
/** Applies the time range and selection from the URL. Returns whether it had either. */
function followAddress() {
  const [from, to] = (asked.get("t") ?? "").split("-").map((seconds) => Number(seconds) * SECOND - RUN.base);
  const record = byId.get(Number(asked.get("op") ?? NaN));
  if (record) hold(record);
  if (to > from) show(from, to); else if (record) focus([record]);
  return Boolean(record || to > from);
}

/** Formats the first finding and the events leading to it, for pasting into an issue or message. */
function story() {
  const [first] = RUN.findings, line = (at, words) => `${clock(at, SECOND / 1e6).padStart(14)}  ${words}`;
  const evidence = first.records.map((id) => byId.get(id)).filter(Boolean);
  const moments = run.course.filter(({ record }) => !byId.has(record)).map(({ at_ns: at, words }) => [at, words]);
  const operations = evidence.map((record) => [record.call, `#${record.id} ${who(record)} ${record.ask}: ${OUTCOMES[record.out]}, ${say(record)}`]);
  const lines = [...moments, ...operations].sort(([one], [other]) => one - other).map(([at, words]) => line(at, words));
  return [`${RUN.verdict.toUpperCase().replaceAll("_", " ")}: ${RUN.title} (${VIEW.subject})`, "", `${first.checker}: ${first.reason}`, "", ...lines, "", RUN.repro].join("\n");
}
