// The page's data model: records, faults, and each member's roles and downtime.
const RUN = JSON.parse(document.getElementById("run").textContent);
/** Data about a simulator run. The defaults apply to a standalone history. */
const run = { leaders: [], roles: [], progress: [], courses: {}, stops: [], probes: {}, traffic_end_ns: null, log: "",
  messages: { sent: [], words: [], whole: [] }, guarantees: [], commands: {}, annotations: [], ids: {}, names: {},
  without_cases: [], unchecked: [], proxy: false, is_jepsen: false, is_own_model: false, ...RUN.run };
/** The verdict, as the terminal shows it. */
const VIEW = RUN.view;
Object.assign(RUN, { verdict: VIEW.result, findings: VIEW.findings, checker: VIEW.findings[0]?.checker ?? null });
const nodeName = (number) => run.names[number] ?? "m" + number;
const withNames = (text) => text.replace(/\bm(\d+)\b/g, (_, number) => nodeName(number));
/** Results that the `why` and `shrink` commands added to the page later. */
const [WHY, SHRUNK] = ["why", "shrunk"].map((id) => JSON.parse(document.getElementById(id).textContent));
for (const result of [WHY, SHRUNK]) if (result) result.checker = run.ids[result.checker] ?? result.checker;
const longName = (id) => Object.keys(run.ids).find((name) => run.ids[name] === id) ?? id;
/** The checker whose finding is shown first: from the URL, or else from `why` or `shrink`. */
const wanted = new URLSearchParams(location.hash.slice(1)).get("finding") ?? WHY?.checker ?? SHRUNK?.checker;
{
  const place = RUN.findings.findIndex((finding) => finding.checker === wanted);
  if (place > 0) {
    const [finding] = RUN.findings.splice(place, 1);
    RUN.findings.unshift(finding);
    Object.assign(RUN, { checker: wanted, violation: finding.at_ns });
    run.focus_ns = null;
    Object.assign(VIEW, { story: run.courses[wanted] ?? [], output: [], cause: null });
  }
}
run.course = VIEW.story;
const C = RUN.records;
/** The operations of a system's own model are only known as reads and writes. */
const MODEL_TERMS = { get: "read", range: "read", put: "write" };
const term = (name) => run.is_own_model && MODEL_TERMS[name] || name;
const KINDS = C.kinds.map(term);
const OP_NAMES = C.ops.map(([name]) => term(name)), KIND_OF = C.ops.map(([, kind]) => kind);
const OUTCOMES = ["ok", "fail", "unknown"];
const [CREATE, CANCEL, RESPONSE, END] = ["watch create", "watch cancel", "watch response", "watch end"]
  .map((name) => OP_NAMES.indexOf(name));
const SECOND = 1e9;

const records = [];
for (let at = 0, id = 0, call = 0; at < C.id.length; at += 1) {
  id += C.id[at];
  call += C.call[at];
  const ret = C.took[at] < 0 ? null : call + C.took[at];
  records.push({ id, process: C.process[at], member: C.member[at], op: C.op[at], kind: KIND_OF[C.op[at]], call, ret,
    out: C.out[at], ask: C.words[C.ask[at]], told: C.words[C.say[at]], rev: C.rev[at] || null, made: C.made[at] === 1,
    events: C.events[at], diff: C.diff[at] ?? [], client: C.lane[at], lane: C.lane[at], end: ret ?? call, from: 0, to: 0, shown: true, mark: 0 });
}
const WORDS = C.words;
delete RUN.records;
/** Formats a record's response and revision. For an unknown write, that is the revision the checker inferred. */
const say = (record) => record.rev === null ? record.told
  : record.out === 2 ? `${record.told}; took effect at revision ${record.rev}` : `revision ${record.rev}: ${record.told}`;
/** Returns the keys that a record changed, with old and new values. Omitted keys are only counted. */
const changed = (record) => record.diff.map(([key, was, at, now]) => key < 0 ? { more: was } : {
  key: WORDS[key], before: was < 0 ? "absent" : `${WORDS[was]} @${at}`, after: now < 0 ? "deleted" : WORDS[now] });
const isProxied = (record) => run.proxy && record.member === 0;
/** Returns where a record's request was sent, or "" if that is unknown. */
const endpoint = (record) => record.member ? nodeName(record.member) : isProxied(record) ? "proxy" : "";
const who = (record) => "c" + record.process + (endpoint(record) && ` → ${endpoint(record)}`);
const byId = new Map(records.map((record) => [record.id, record]));
for (const id of run.unchecked) if (byId.has(id)) byId.get(id).unchecked = true;
/** Returns a record's outcome, and says if it was not checked. */
const outcomeOf = (record) => OUTCOMES[record.out] + (record.unchecked ? ", not checked" : "");
{
  // Draw an operation of unknown outcome for as long as its client waited.
  const next = new Map();
  for (const record of [...records].reverse()) {
    if (record.ret === null) record.end = Math.min(next.get(record.client) ?? RUN.end, record.call + RUN.deadline);
    next.set(record.client, record.call);
  }
}
/** The evidence records of the first finding, most important first. Their badges are numbered in time order. */
const evidence = [...new Set(RUN.findings[0]?.records ?? [])].map((id) => byId.get(id)).filter(Boolean);
[...evidence].sort((a, b) => a.call - b.call).forEach((record, at) => { record.mark = at + 1; });

const faults = RUN.faults.map((fault) => ({ ...fault, instant: fault.end === fault.start, end: fault.end ?? RUN.end,
  words: fault.name.replaceAll("_", " ") + (fault.family || run.is_jepsen ? "" : " (unknown fault type)") }))
  .sort((a, b) => a.start - b.start);
const stacks = run.annotations.filter((note) => note.topic === "stack");
const annotations = run.annotations.filter((note) => !stacks.includes(note)).map(({ from_ns: start, to_ns: end, ...note }) => ({ ...note, start, end: Math.max(start, Math.min(end, RUN.end)) }))
  .sort((a, b) => a.start - b.start);
const ofTopic = (topic) => annotations.filter((note) => note.topic === topic);
// Machines that join later have higher numbers than the plan's members.
const joined = new Set([...run.roles, ...ofTopic("stopped")].map(({ member }) => member));
const members = Array.from({ length: Math.max(RUN.members, ...joined) }, (_, at) => ({ number: at + 1,
  isUsed: at < RUN.members || joined.has(at + 1), was: [], steps: [], down: [], stops: [] }));
const named = (target) => [...target.split(/[|>]/)[0].matchAll(/\bm(\d+)\b/g)].map((match) => Number(match[1]));
for (const fault of faults) {
  if (fault.meanwhile === "running") continue;
  for (const number of named(fault.target)) members[number - 1]?.down.push(fault);
}
for (const fault of faults) fault.target = withNames(fault.target);
for (const { member, at_ns: at, back_ns: back, reason, explained } of run.stops) {
  const words = explained ? "exited" : "crashed", next = run.stops.find((other) => other.member === member && other.at_ns > at);
  members[member - 1]?.stops.push({ at, reason, words });
  members[member - 1]?.down.push({ start: at, end: Math.min(back ?? RUN.end, next?.at_ns ?? RUN.end), words: "", meanwhile: "down" });
}
for (const note of ofTopic("stopped")) members[note.member - 1]?.down.push({ ...note, words: note.text, meanwhile: "down" });
for (const member of members) member.exempt = ofTopic("exempt").filter((note) => (note.member ?? member.number) === member.number);
const epochs = ofTopic("epoch"), epochAt = (at) => epochs.findLast((note) => note.start <= at);
// Each member's own view of its role, until its next role change or crash. Two members may both claim to lead.
for (const { at_ns: at, member, role, term, leader, life } of run.roles) {
  const newer = role === "leader" ? run.leaders.find((other) => other.term > term && epochAt(other.at_ns) === epochAt(at)) : null;
  members[member - 1]?.was.push({ at, role, term, leader, life, end: RUN.end, overruled: newer?.at_ns ?? RUN.end });
}
for (const { was, down, stops } of members) was.forEach((now, place) => {
  const ends = down.filter((fault) => fault.meanwhile === "down" && (fault.topic ? fault.end : fault.start) > now.at)
    .map((fault) => Math.max(fault.start, now.at));
  const stop = stops.find(({ at }) => at >= now.at);
  now.end = Math.min(now.end, was[place + 1]?.at ?? RUN.end, stop?.at ?? RUN.end, ...ends);
});
for (const [at, member, commit, durable] of run.progress) members[member - 1]?.steps.push({ at, commit, durable });
/** Returns whether a checker inspects members' internal state, as opposed to the client history. */
const isObserved = (checker) => longName(checker).startsWith("observe.");
/** Each checker with the time of its first finding. */
const firstFound = [...new Map(RUN.findings.filter((finding) => finding.at_ns !== null)
  .map((finding) => [finding.checker, finding.at_ns]).reverse())];
/** The distinct times in `firstFound`, ascending. */
const found = [...new Set(firstFound.map(([, at]) => at))].sort((a, b) => a - b);
/** Returns whether all findings at this time come from members' internal state. */
const isInside = (moment) => firstFound.every(([checker, at]) => at !== moment || isObserved(checker));

/** Formats a time with the precision of `step`, truncated as in the checker's messages. For logs without times,
 *  formats the event number. */
function clock(ns, step = SECOND / 1000) {
  if (RUN.counted) return "event " + Math.round(ns + RUN.base);
  const digits = Math.max(0, Math.min(9, Math.ceil(-Math.log10(step / SECOND))));
  const most = 10 ** digits, parts = Math.floor((ns + RUN.base) / (SECOND / most) + 1e-6);
  return Math.floor(parts / most) + (digits ? "." + String(parts % most).padStart(digits, "0") : "") + " s";
}
/** Formats a duration the same way as the checker's messages. */
function span(ns) {
  if (RUN.counted) return ns === 1 ? "1 event" : `${ns} events`;
  if (ns < 1e3) return `${ns} ns`;
  const [unit, name] = ns < 1e6 ? [1e3, "us"] : ns < 1e9 ? [1e6, "ms"] : [1e9, "s"];
  const whole = Math.floor(ns / unit), tenths = Math.floor(ns % unit * 10 / unit);
  return whole < 10 && tenths ? `${whole}.${tenths} ${name}` : `${whole} ${name}`;
}

const filter = { text: "", lane: -1, member: 0, kinds: KINDS.map(() => true), outcomes: OUTCOMES.map(() => true) };
let shown = records.length;
function applyFilter() {
  const text = filter.text.trim().toLowerCase();
  const id = /^#(\d+)$/.exec(text)?.[1];
  shown = 0;
  for (const record of records) {
    record.shown = filter.kinds[record.kind] && filter.outcomes[record.out]
      && (filter.lane < 0 || record.client === filter.lane)
      && (!text || (id ? record.id === Number(id) : (record.ask + " " + say(record)).toLowerCase().includes(text)));
    if (record.shown) shown += 1;
  }
}
