// Shows the log of the selected node around the cursor. A click on a node, or on the name of its lane, selects it.

const LOG_LINES_AROUND = 25;

class NodeLog {
  constructor(cluster, cursor, panel) {
    Object.assign(this, { cluster, cursor, panel });
    element("live").addEventListener("click", (event) => {
      const number = event.target.closest("[data-log]")?.dataset.log;
      if (number !== undefined) this.toggle(cluster.nodes[number]);
    });
    cursor.onChange(() => this.draw());
  }

  toggle(node) {
    const { log } = this.cluster.run;
    const place = log.nodes.indexOf(node.name);
    this.cluster.selected = this.cluster.selected === node ? null : node;
    this.rows = [...log.node.keys()].filter((row) => log.node[row] === place);
    this.times = this.rows.map((row) => log.time[row] / 1e6);
    this.shownAt = -1;
    this.cursor.set(this.cursor.time);
    // The picture has been drawn again, which has removed the focused button.
    element("drawing").querySelector(`[data-log="${node.number}"] button`)?.focus({ preventScroll: true });
    this.panel.scrollIntoView({ block: "nearest" });
  }

  draw() {
    const node = this.cluster.selected;
    this.panel.hidden = !node;
    if (!node) return;
    const next = lowerBound(this.times, this.cursor.time + 1e-6);
    if (next === this.shownAt) return;
    this.shownAt = next;
    const before = this.rows.slice(Math.max(0, next - LOG_LINES_AROUND), next);
    const after = this.rows.slice(next, next + LOG_LINES_AROUND);
    const marker = make("li.log-cursor", "cursor");
    const list = make("ol", { tabindex: 0 }, before.map((row) => this.line(row)), marker, after.map((row) => this.line(row)));
    const close = make("button.plain", { type: "button", "data-log": node.number }, "close");
    this.panel.replaceChildren(make("div.bar", make("b", `Log of ${node.name}`), close), this.rows.length ? list : "", this.note());
    list.scrollTop = marker.offsetTop - list.clientHeight / 2;
  }

  line(row) {
    const { log } = this.cluster.run;
    const seconds = log.time[row] / 1e6;
    return make("li", make("time", log.exact ? secondsText(seconds, 2) : `≈ ${Math.round(seconds)} s`), make("span", log.text[row]));
  }

  note() {
    const text = this.rows.length ? "Frequent lines may be left out." : "The page has no log lines of this node.";
    return make("p.faint", `${text} The whole log is in the run's folder.`);
  }
}
