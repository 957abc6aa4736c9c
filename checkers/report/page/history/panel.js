// The texts beside and below the lanes: all about one operation, and the list of the order or of what a search found.

const LIST_ROWS = 100;
const LIST_CELL_WIDTH = 420; // in pixels; the panel has the whole texts

// What an order says about an operation, as elements. `viewer.showOrder` switches to another order.
function operationStory(viewer, i, withButtons) {
  const { history } = viewer;
  const key = history.keyOf(i);
  const orders = history.ordersOf(key);
  const order = i === viewer.chosen ? viewer.orderOf(key) : viewer.bestOrderFor(i);
  const step = order?.stepOf(i);
  const fact = (name, value) => [make("dt", name), make("dd", make("code", value))];
  const parts = [];
  if (key.failing === i) parts.push(make("p.bad", `✕ ${key.verdict === "invalid" ? "First violation:" : "If the file is read as usual,"} no order is legal once this operation has returned.`));
  if (key.undecided === i) parts.push(make("p.unknown", "? The search found no order that gets past the return of this operation, and did not rule one out."));
  if (step !== undefined) {
    const whose = order !== orders[0] ? "another partial order" : key.complete ? "the order" : "the longest partial order found";
    const unanswered = history.outcome[i] === 2 ? " It had no answer; in this order it took effect." : "";
    parts.push(make("p", `Step ${counted(order.number[step])} of ${counted(order.length)} in ${whose}.${unanswered}`));
    parts.push(make("dl.states", fact("before", order.before[step]), fact("after", order.after[step])));
  } else if (order?.refused.has(i)) {
    parts.push(make("p", make("b", order.length ? `It cannot come next after step ${counted(order.length)}: ` : "It cannot come first: "), `${order.refused.get(i)}.`));
    if (order.after.length) parts.push(make("dl.states", fact("state", order.after.at(-1))));
  } else parts.push(make("p", whyNotPlaced(history, key, order, i)));
  const other = order === orders[0] ? orders.find((each) => each !== order && step === undefined && each.stepOf(i) !== undefined) : orders[0];
  if (other && withButtons) {
    const text = other === orders[0] ? "Show the longest order" : "Show another partial order that has it";
    parts.push(make("p", make("button.link", { type: "button", onclick: () => viewer.showOrder(other) }, text)));
  }
  return parts;
}

function whyNotPlaced(history, key, order, i) {
  if (history.outcome[i] === 1) return "It failed, so it took no effect.";
  if (!order) return "No order is drawn for this history.";
  if (key.exempt.has(i)) return "The options of the check leave it out of the order, as a repeated delivery, a value that may vanish, or a read that saw nothing.";
  if (history.outcome[i] === 2) return "It had no answer, so it may take effect at any later time or never. This order does without it.";
  const blocking = key.operations.find((other) => history.outcome[other] === 0 && history.end[other] < history.call[i] && order.stepOf(other) === undefined && !key.exempt.has(other));
  if (blocking === undefined) return "This order ends without it.";
  return `It cannot come next: it began after ${history.label[blocking]} of process ${history.processes[history.process[blocking]]} had returned, and that operation is not in the order.`;
}

function operationFacts(history, i) {
  const { call, end, axis } = history;
  const moment = (position) => history.valueText(history.valueAt(position));
  const took = axis.kind === "clock" && end[i] < Infinity ? ` (${spanText((history.valueAt(end[i]) - history.valueAt(call[i])) * axis.unit)})` : "";
  const times = axis.kind === "line" ? "" : `called at ${moment(call[i])}, ${end[i] < Infinity ? `returned at ${moment(end[i])}${took}` : "never returned"}`;
  const faults = history.faults.filter(({ from, to }) => from <= Math.min(end[i], call[i] + PENDING_STUB) && to >= call[i]);
  const { name } = history.keyOf(i);
  const node = history.nodes[history.node[i]];
  const place = [`process ${history.processes[history.process[i]]}`, node && `on ${node}`, name && `key ${name}`, history.linesText(i)];
  return [
    make("p.value", history.label[i], [null, " (failed)", " (no answer)"][history.outcome[i]]),
    make("p.soft.small", place.filter(Boolean).join(" · ")),
    times && make("p.soft.small", times),
    ...faults.slice(0, 3).map((fault) => make("p.soft.small", `during ${faultText(fault)}`)),
    history.example.has(i) && make("p.small", "★ It is part of the counter-example."),
  ].filter(Boolean);
}

// What the panel says while no operation is chosen.
function keySummary(viewer) {
  const [key, ...others] = viewer.shownKeys;
  const order = key && !others.length ? viewer.history.ordersOf(key)[0] : undefined;
  const steps = order && `${counted(order.length)} step${order.length === 1 ? "" : "s"}`;
  const progress = order && (key.complete ? `The drawn order is legal and complete: ${steps}.` : `The longest legal order that was found has ${steps}.`);
  return [progress && make("p", progress), make("p.soft", "Choose an operation to see the state before and after it, or why it cannot come next.")].filter(Boolean);
}

class OrderList {
  constructor(viewer) {
    this.viewer = viewer;
    this.rows = make("tbody");
    this.note = make("p.soft.small", { "aria-live": "polite" });
    const page = (by, text) => make("button.plain", { type: "button", onclick: () => this.show(this.start + by * LIST_ROWS) }, text);
    [this.earlier, this.later] = [page(-1, "earlier rows"), page(1, "later rows")];
    const head = make("thead", make("tr", make("th.num", "step"), make("th", "operation"), make("th", "state after it"), make("th.minor", "process"), make("th.minor", "lines")));
    this.box = make("div.order-list", make("table", head, this.rows));
    this.element = make("div", make("div.bar", this.note, make("div.zoom", this.earlier, this.later)), this.box);
    this.rows.addEventListener("click", (event) => {
      const row = event.target.closest("tr");
      if (row) viewer.choose(Number(row.dataset.operation));
    });
  }

  // Shows the rows around the chosen operation. Rows that are already there stay, and keep the focus.
  refresh() {
    const { sequence, chosen } = this.viewer;
    const start = Math.floor(Math.max(0, sequence.indexOf(chosen)) / LIST_ROWS) * LIST_ROWS;
    if (this.sequence !== sequence || this.start !== start) this.show(start);
    else this.markChosen();
  }

  show(start) {
    const { viewer } = this;
    const { history, sequence } = viewer;
    const hadFocus = this.rows.contains(document.activeElement);
    Object.assign(this, { start, sequence });
    this.rows.replaceChildren(
      ...sequence.slice(start, start + LIST_ROWS).map((i) => {
        const order = viewer.orderOf(history.keyOf(i));
        const step = order?.stepOf(i);
        const absent = order?.refused.has(i) ? make(history.outcome[i] ? "span.soft" : "span.bad", `✕ ${order.refused.get(i)}`) : make("span.soft", ["not in the order", "failed", "no answer"][history.outcome[i]]);
        return make(
          "tr", { "data-operation": i },
          make("td.num", step === undefined ? "" : counted(order.number[step])),
          make("td.long", make("button.link.mono", { type: "button", tabindex: -1 }, history.example.has(i) ? "★ " : "", fitted(history.label[i], LIST_CELL_WIDTH))),
          make("td.long", step === undefined ? absent : make("code", fitted(order.after[step], LIST_CELL_WIDTH))),
          make("td.minor", history.processes[history.process[i]]),
          make("td.minor.nowrap", history.linesText(i).replace(/^\S+ /, "")),
        );
      }),
    );
    const rows = sequence.length > LIST_ROWS ? `; rows ${counted(start + 1)} to ${counted(Math.min(start + LIST_ROWS, sequence.length))}` : "";
    const count = `${counted(sequence.length)} operation${sequence.length === 1 ? "" : "s"}`;
    this.note.textContent = `${viewer.matches ? `${count} found` : `${count}, those of the order first`}${rows}`;
    this.earlier.hidden = this.later.hidden = sequence.length <= LIST_ROWS;
    this.earlier.disabled = start === 0;
    this.later.disabled = start + LIST_ROWS >= sequence.length;
    this.box.scrollTop = 0;
    this.markChosen(hadFocus);
  }

  // Only the chosen row is a tab stop; the arrow keys lead to the others.
  markChosen(takesFocus = this.rows.contains(document.activeElement)) {
    const rows = [...this.rows.children];
    const chosen = rows.find((row) => Number(row.dataset.operation) === this.viewer.chosen);
    for (const row of rows) {
      row.setAttribute("aria-current", String(row === chosen));
      row.querySelector("button").tabIndex = row === (chosen ?? rows[0]) ? 0 : -1;
    }
    if (!chosen) return;
    if (takesFocus) chosen.querySelector("button").focus({ preventScroll: true });
    const top = chosen.offsetTop - this.box.scrollTop;
    if (top < 30 || top > this.box.clientHeight - chosen.offsetHeight) this.box.scrollTop = chosen.offsetTop - this.box.clientHeight / 2;
  }
}
