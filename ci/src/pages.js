// Uses a page's controls and shortcuts. `pages.py` evaluates this, and collects the script errors.
(async () => {
  // A log has hundreds of rows that all do the same.
  const MOST_OF_A_KIND = 12;
  const KEYS = ["+", "=", "-", "ArrowLeft", "ArrowRight", "0", "v", "n", "p", "ArrowUp", "ArrowDown", "Escape", "v"];
  // `.closer` reloads the page, so the caller clicks it afterwards.
  const CONTROLS = "button:not(.closer), select, input, summary, [tabindex]";
  const all = (selector) => [...document.querySelectorAll(selector)];
  const links = new Set(), used = new Map();
  let overflow = null, actions = 0;

  async function settle(what) {
    await new Promise(requestAnimationFrame);
    actions += 1;
    for (const link of all("a[href]")) links.add(link.href);
    const { scrollWidth, clientWidth } = document.documentElement;
    if (scrollWidth > clientWidth) overflow ??= `by ${scrollWidth - clientWidth} px after ${what}`;
  }
  const press = (node, key) => node.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
  const click = (node) => node.dispatchEvent(new MouseEvent("click", { bubbles: true }));
  const label = (node) => (node.ariaLabel ?? (node.closest("label") ?? node).textContent).slice(0, 60);
  function usedOfKind(node) {
    const kind = [node.tagName, node.closest("[id]")?.id, node.parentElement.classList, node.classList].join();
    return used.get(kind) ?? used.set(kind, new Set()).get(kind);
  }
  async function use(node) {
    const what = `using ${node.localName} "${label(node)}"`;
    const enter = (value) => {
      node.value = value;
      for (const name of ["input", "change"]) node.dispatchEvent(new Event(name, { bubbles: true }));
    };
    const step = (action) => { action(); return settle(what); };
    usedOfKind(node).add(label(node));
    for (const name of ["pointerenter", "pointerleave"]) await step(() => node.dispatchEvent(new PointerEvent(name)));
    if (node.matches("select")) {
      const values = [...node.options].slice(0, MOST_OF_A_KIND).map((option) => option.value);
      for (const value of [...values, node.value]) await step(() => enter(value));
    } else if (node.matches("[type=search], [type=text]")) {
      for (const text of ["#1", "no such [text", ""]) await step(() => { enter(text); press(node, "Enter"); });
    } else if (node.matches("[role=tab]")) {
      for (const key of ["ArrowLeft", "ArrowRight"]) await step(() => press(node, key));
      await step(() => click(node));
    } else {
      await step(() => { click(node); press(node, "Enter"); });
      if (node.matches("[type=checkbox]")) await step(() => click(node));
    }
  }
  async function useAll() {
    const isNew = (node) => usedOfKind(node).size < MOST_OF_A_KIND && !usedOfKind(node).has(label(node));
    for (;;) {
      // Backwards, so that a panel's controls come before the tab or the button that closes it.
      const next = all(CONTROLS).findLast((node) => isNew(node) && node.checkVisibility());
      if (!next) return;
      await use(next);
    }
  }

  await settle("loading");
  await useAll();
  for (const key of KEYS) {
    press(document.querySelector("[role=application]") ?? document.body, key);
    await settle(`the key ${key}`);
    await useAll();
  }
  for (const details of all("details")) details.open = true;
  await settle("opening all details");
  // A fragment with `=` is the state of a view, and names no element.
  const isDead = ({ pathname, hash }) => pathname === location.pathname && /^#[^=]+$/.test(hash)
    && !document.getElementById(decodeURIComponent(hash.slice(1)));
  return { links: [...links], deadAnchors: [...links].filter((link) => isDead(new URL(link))), overflow, actions };
})()
