// Draws a cycle of transactions beside its sentences. Both link to the timeline.
const SVG = make("div", { innerHTML: "<svg></svg>" }).firstChild.namespaceURI;
function shape(tag, attributes, ...children) {
  const node = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
}

/** Selects the first of these transactions, and brings them all into view. */
function showTransactions(ids) {
  const chosen = ids.map((id) => byId.get(id)).filter(Boolean);
  if (!chosen.length) return;
  hold(chosen[0]);
  focus(chosen);
  canvas.scrollIntoView({ block: "nearest", behavior: "smooth" });
}

function cycleFigure(edges) {
  const radius = Math.max(58, 15 * edges.length), half = radius + 42;
  const angleOf = (place) => Math.PI * (1 + 2 * place / edges.length);
  const point = (angle, distance) => [distance * Math.cos(angle), distance * Math.sin(angle)];
  const drawing = shape("svg", { viewBox: `${-half} ${-half} ${2 * half} ${2 * half}`, width: 2 * half, "aria-label": "The cycle" });
  const sentences = make("ol");
  edges.forEach(({ from, to, kind, sentence }, place) => {
    const gap = 30 / radius, start = angleOf(place), end = angleOf(place + 1);
    const arc = `M${point(start + gap, radius)}A${radius} ${radius} 0 0 1 ${point(end - gap, radius)}`;
    const [labelX, labelY] = point((start + end) / 2, radius + 20), [x, y] = point(start, radius);
    const transform = `rotate(${(end - gap) * 180 / Math.PI}) translate(${radius} 0)`;
    const arrowhead = shape("path", { d: "M-4 -7L0 2L5 -7z", transform });
    drawing.append(shape("path", { d: arc, class: "edge " + kind }), arrowhead, shape("text", { x: labelX, y: labelY }, kind));
    const node = shape("g", { role: "button", tabindex: 0, transform: `translate(${x} ${y})` },
      shape("title", {}, byId.get(from)?.ask ?? ""), shape("rect", { x: -32, y: -13, width: 64, height: 26, rx: 6 }), shape("text", {}, "T" + from));
    node.addEventListener("click", () => showTransactions([from]));
    node.addEventListener("keydown", (event) => event.key === "Enter" && showTransactions([from]));
    drawing.append(node);
    const row = make("button", { type: "button", title: "Show both in the timeline" }, make("b", { textContent: kind }), " " + sentence);
    row.addEventListener("click", () => showTransactions([from, to]));
    sentences.append(make("li", {}, row));
  });
  return make("div", { className: "cycle" }, drawing, sentences);
}
