// Creates the charts and the list of operations from the data of the page. Texts and tables need no scripts.

function keyboard(view, search) {
  const keys = {
    "+": () => view.zoom(0.5), "=": () => view.zoom(0.5), "-": () => view.zoom(2), 0: () => view.showAll(),
    ArrowLeft: () => view.move(-0.25), ArrowRight: () => view.move(0.25),
  };
  element("charts").addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || !keys[event.key]) return;
    event.preventDefault();
    keys[event.key]();
  });
  addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.target.closest("input, textarea")) return;
    event.preventDefault();
    search.focus();
  });
}

function legend(run, charts) {
  const counts = KINDS.map(() => 0);
  run.operations.fate_counts.forEach((count, fate) => (counts[KIND_OF_FATE[fate]] += count));
  const entries = KINDS.map((kind, place) => {
    if (!counts[place]) return "";
    const entry = make("button.filter", { type: "button", "aria-pressed": "true" }, make(`i.dot.${kind.key}`), `${kind.label} `, make("b", counted(counts[place])));
    entry.addEventListener("click", () => {
      const hidden = charts.hidden.has(place);
      charts.hidden[hidden ? "delete" : "add"](place);
      entry.setAttribute("aria-pressed", String(hidden));
      charts.refresh();
    });
    return entry;
  }).reverse();
  const delivered = run.operations.consumer_groups.length ? "consumed" : "delivered";
  element("legend").replaceChildren(...entries, run.hasDeliveries ? make("span.filter", make("i.dot.delivered"), delivered) : "");
}

// Shows what the address names: a part of the run, an instant, a message, or a section of the page, which may be folded.
function follow(run, view, cursor, pick) {
  const place = document.querySelector(":target")?.closest("details");
  if (place) {
    place.open = true;
    place.scrollIntoView();
  }
  const { from, to, at, message } = View.read();
  if (at >= 0) cursor.set(at);
  if (from < to) view.show(from, to);
  if (message === null) return;
  const value = run.names.indexOf(message);
  const row = run.sends.value.indexOf(value);
  if (value >= 0 && row >= 0) pick(row);
}

// Creates the view of a queue's history when its part of the page is first opened.
function queueViews() {
  for (const container of document.querySelectorAll("[data-history]")) {
    const open = async () => new HistoryViewer(container, new CheckedHistory(await unpacked(container.dataset.history)), { ownsPage: false });
    container.closest("details").addEventListener("toggle", open, { once: true });
  }
}

// Paper cannot be unfolded, so the further findings of the first screen are opened for it.
function unfoldForPaper() {
  addEventListener("beforeprint", () => document.querySelectorAll(".hero details").forEach((folded) => (folded.open = true)));
}

// Links to the list of all runs, unless the page was forwarded or has left the folder of its run.
function linkToIndex() {
  const link = element("all-runs");
  const isIn = (folder) => location.pathname.endsWith(`/${folder}/report.html`);
  if (!link.dataset.folder || !(isIn(link.dataset.folder) || isIn("latest"))) return;
  link.href = isIn("latest") ? "../index.html" : "../../index.html";
  link.hidden = false;
}

async function start() {
  copying();
  unfoldForPaper();
  linkToIndex();
  queueViews();
  const run = readRun(await unpacked(element("run-data").textContent));
  element("live").hidden = false;
  element("operations").hidden = false;
  const view = new View(run.begin, run.end);
  const cluster = new Cluster(run);
  const cursor = new Cursor(cluster);
  element("cluster").hidden = !cluster.nodes.length;
  const details = new OperationDetails(run, element("details"));
  const pick = (row) => {
    list.opened = { operation: run.sends.operation[row], row };
    if (run.hasMessages) view.choose(run.names[run.sends.value[row]]); // the text of a call is not unique
    charts.choose(row);
    if (run.keys) details.key(row);
    else if (run.hasMessages) details.message(row);
    else details.call(row);
  };
  const charts = new Charts(run, view, { rate: element("rate"), answers: element("answers"), readout: element("readout") }, pick);
  charts.listen();
  new Timeline(run, view, cluster, element("timeline"));
  new ClusterPicture(cluster, cursor, { time: element("cursor-time"), play: element("play"), drawing: element("drawing") });
  stepList(cluster, cursor, element("changes"));
  new NodeLog(cluster, cursor, element("node-log"));
  keepWhole(document.querySelector("main"), cluster.names);
  cursorControls(cluster, cursor, view);
  cursorLine(cursor, view);
  legend(run, charts);
  const list = new List(run, view, details, {
    search: element("search"), filters: element("filters"), rows: element("rows"), more: element("more"), note: element("found"),
  });
  list.pick = pick;
  details.onStep = (by) => list.step(by);
  details.pickValue = (value) => {
    const row = run.sends.value.indexOf(value);
    if (row >= 0) pick(row);
  };
  details.onClose = () => {
    view.choose(null);
    charts.choose(-1);
  };
  const range = () => (element("range").textContent = view.whole ? "" : `${secondsText(view.from)} – ${secondsText(view.to)}`);
  view.onChange(range);
  range();
  for (const [id, act] of Object.entries({ closer: () => view.zoom(0.5), wider: () => view.zoom(2), earlier: () => view.move(-0.5), later: () => view.move(0.5), whole: () => view.showAll() })) {
    element(id).addEventListener("click", act);
  }
  keyboard(view, element("search"));
  follow(run, view, cursor, pick);
  addEventListener("hashchange", () => follow(run, view, cursor, pick));
  document.documentElement.dataset.ready = "yes";
}

start().catch((error) => {
  element("trouble").textContent = `The charts and the list of operations cannot be shown by this browser: ${error.message}`;
  element("trouble").hidden = false;
});
