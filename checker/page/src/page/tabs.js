// The tabs below the timeline. Each tab's content is built when it is first opened.
const tabs = [];
function addTab(name, quantity, fill) {
  const panel = make("div", { className: "panel", role: "tabpanel", hidden: true });
  const button = make("button", { type: "button", role: "tab", ariaSelected: "false" }, name, make("small", { textContent: count(quantity) }));
  const tab = { button, panel, fill };
  button.addEventListener("click", () => openTab(panel.hidden ? tab : null));
  button.addEventListener("keydown", (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.stopPropagation();
    const next = tabs[(tabs.indexOf(tab) + step + tabs.length) % tabs.length];
    openTab(next);
    next.button.focus();
  });
  tabs.push(tab);
  el("tabs").hidden = false;
  el("tabs").append(button);
  el("panels").append(panel);
  return tab;
}
function openTab(chosen) {
  for (const tab of tabs) {
    tab.panel.hidden = tab !== chosen;
    tab.button.ariaSelected = String(tab === chosen);
  }
  if (!chosen) return;
  chosen.fill?.(chosen.panel);
  chosen.fill = null;
  followView();
}

function fillTabs() {
  const { guarantees, probes, log } = run;
  const held = guarantees.length && addTab(RUN.verdict === "pass" ? "Checks passed" : "Checks", guarantees.length, showGuarantees);
  const said = log && addTab("Member logs", logLines().length, showLog);
  if (annotations.length) addTab("Events", annotations.length, showAnnotations);
  const reached = Object.entries(probes).sort();
  if (reached.length) addTab("Coverage probes hit", reached.length, (panel) => panel.append(make("div", { className: "columns" },
    ...reached.map(([name, times]) => make("p", {}, make("span", { textContent: name }), make("span", { textContent: count(times) }))))));
  // Open the list of checks for a passing run, and the member logs otherwise.
  openTab((RUN.verdict === "pass" ? held : said) || null);
}

/** Allows line breaks in a name after each dot or underscore. */
const parts = (name) => name.split(/(?<=[._])/).flatMap((part) => [make("wbr"), part]);

function showGuarantees(panel) {
  const line = ({ id, question, examined, found }) => make("tr", { className: found ? "found" : "" },
    make("td", { textContent: found ? "✕" : "✓" }), make("td", {}, ...parts(id)), make("td", { textContent: question }),
    make("td", { textContent: count(examined) }));
  panel.append(make("table", { className: "guarantees" },
    make("thead", {}, make("tr", {}, ...["", "check", "description", "cases checked"].map((head) => make("th", { textContent: head })))),
    make("tbody", {}, ...run.guarantees.map(line))));
  if (run.without_cases.length) panel.append(make("p", { textContent: `Not tested, for lack of a case: ${run.without_cases.join(", ")}` }));
}
