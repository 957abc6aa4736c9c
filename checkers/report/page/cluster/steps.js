// The changes of the cluster as steps, which the keys go through and a list below the picture names.

const SAME_STEP_S = 0.1; // changes within this time are one step, unless they are of one node
const NAMES_IN_STEP = 3;

// Returns the steps in order. Each has the time of its last change, and the faults and states that it begins.
function stepsOf({ run, nodes }) {
  const changes = [
    ...nodes.flatMap((node) => node.states.slice(1).map((state) => ({ from: state.from, node, text: fullStateText(state) }))),
    ...run.faults.map((fault) => ({ from: fault.sure[0], text: fault.proven ? fault.title : `${fault.title} (unproven)` })),
    ...run.faults.filter((fault) => fault.healed).map((fault) => ({ from: fault.to, text: `end of ${fault.title}` })),
  ];
  const steps = [];
  for (const change of changes.filter(({ from }) => from >= run.begin && from <= run.end).sort((a, b) => a.from - b.from)) {
    const last = steps.at(-1);
    const isSame = last && change.from - last.changes[0].from < SAME_STEP_S && !last.changes.some(({ node }) => node && node === change.node);
    if (isSame) last.changes.push(change);
    else steps.push({ changes: [change] });
    steps.at(-1).from = change.from;
  }
  return steps;
}

// Returns a line for each fault of a step, and one for the nodes that got the same state.
function stepLines({ changes }) {
  const names = new Map();
  for (const { node, text } of changes.filter(({ node }) => node)) names.set(text, [...(names.get(text) ?? []), node.name]);
  const listed = (nodes) => (nodes.length > NAMES_IN_STEP ? `${nodes.length} nodes` : nodes.sort().join(", "));
  const faults = changes.filter(({ node }) => !node).map(({ text }) => make("b", text));
  return [...faults, ...[...names].map(([text, nodes]) => make("span", `${listed(nodes)}: ${text}`))];
}

// Fills the list, and keeps the step of the cursor marked and in view.
function stepList({ steps }, cursor, list) {
  for (const step of steps) {
    const choose = { type: "button", tabindex: -1, onclick: () => cursor.set(step.from) };
    step.button = make("button", choose, make("time", secondsText(step.from, 2)), make("span", stepLines(step)));
    list.append(make("li", step.button));
  }
  let marked;
  const mark = () => {
    const current = itemAt(steps, cursor.time)?.button;
    if (current === marked) return;
    marked?.removeAttribute("aria-current");
    current?.setAttribute("aria-current", "true");
    list.scrollTop = current?.parentElement.previousElementSibling?.offsetTop ?? 0;
    marked = current;
  };
  cursor.onChange(mark);
  mark();
}
