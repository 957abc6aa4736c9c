// The lane of each node in the timeline: its states, and as marks its faults, cuts and unusual log lines.

class NodeLanes {
  constructor(timeline, cluster, x) {
    Object.assign(this, { timeline, cluster, x, view: timeline.view });
  }

  // Returns the rows of all sections. A client host has a lane only if a fault hit it.
  rows() {
    return this.cluster.sections.flatMap((section) => {
      const folded = this.cluster.folded(section);
      const nodes = section.nodes.filter((node) => !folded.includes(node) && (section.kind !== "client" || node.faults.length));
      const rows = nodes.map((node) => this.lane(node));
      if (folded.length && section.kind !== "client") rows.push(this.foldedLane(section, folded));
      rows.at(-1)?.classList.add("last-of-section");
      return rows;
    });
  }

  // Returns the items, each of which lasts until the next one begins, with their ends.
  spans(items) {
    return items.map((item, place) => ({ ...item, to: items[place + 1]?.from ?? this.view.end }));
  }

  // Returns an element for a span with the first of some texts that fits before `textEnd`; nothing if the span is out of view.
  bar(kind, { from, to }, tip, texts = [], textEnd = to) {
    if (to < this.view.from || from > this.view.to) return [];
    const width = this.x(to) - this.x(from);
    const room = this.x(Math.min(to, textEnd)) - this.x(from);
    const title = visible(`${tip}: ${secondsText(Math.max(from, this.view.begin), 2)} to ${secondsText(to, 2)}`);
    const bar = make(`span.phase.${kind}`, { title }, texts.find((text) => widthOf(text, 500) <= room) ?? "");
    bar.style.left = `${this.x(from)}px`;
    bar.style.width = `${Math.max(width, 1)}px`;
    return [bar];
  }

  mark(kind, sign, time, tip) {
    if (time < this.view.from || time > this.view.to) return [];
    const mark = make(`span.lane-mark.${kind}`, { title: visible(`${secondsText(time, 2)}: ${tip}`), "data-time": time }, sign);
    mark.style.left = `${this.x(time)}px`;
    return [mark];
  }

  lane(node) {
    const states = this.spans(node.states).filter((state) => state.condition !== "not started");
    const cuts = this.spans(this.cluster.links).filter((links) => links.isolation[node.number]);
    const phase = (state) => {
      const text = fullStateText(state);
      const texts = state.condition === NOT_OBSERVED ? [NOT_OBSERVED] : [text, stateText(state), text.match(/^\W/)?.[0] ?? ""];
      const nextMark = node.faults.map((fault) => fault.sure[0]).find((time) => this.x(time) > this.x(state.from) + LABEL_PX);
      return this.bar(stateClass(state), state, text, texts, nextMark);
    };
    const row = this.timeline.row(node.name, [
      ...states.flatMap(phase),
      ...this.cluster.rivalry(node).flatMap((span) => this.bar("rival", span, `not the only ${this.cluster.run.words.leader}`)),
      ...cuts.flatMap((links) => this.bar("isolated", links, links.isolation[node.number])),
      ...node.logged.flatMap((line) => this.mark("logged", "▾", line.from, line.text)),
      ...node.faults.flatMap((fault) => this.mark("hit", "◆", fault.sure[0], fault.title)),
    ]);
    if (node.kind !== "client") row.querySelector(".strip-name").dataset.log = node.number;
    row.classList.add("lane");
    return row;
  }

  // Returns one lane for quiet nodes, which covers the time in which all of them were seen to be up.
  foldedLane(section, nodes) {
    const spans = nodes.map((node) => this.spans(node.states).find((state) => state.condition === "up"));
    const leaders = nodes.filter((_, place) => spans[place]?.leads.length).map((node) => node.name);
    const text = `${nodes.length} nodes without a change${leaders.length === 1 ? `, ★ ${leaders[0]}` : ""}`;
    const parts = this.bar("unobserved", { from: this.view.begin, to: this.view.end }, NOT_OBSERVED);
    if (spans.every(Boolean)) {
      const seen = { from: Math.max(...spans.map((span) => span.from)), to: Math.min(...spans.map((span) => span.to)) };
      parts.push(...this.bar("up", seen, text, [text, `${nodes.length} nodes`]));
    }
    const row = this.timeline.row(section.name, parts);
    row.classList.add("lane");
    return row;
  }
}

// Draws the cursor across the timeline and the charts, and moves it with its slider or a click on a lane.
function cursorLine(cursor, view) {
  const [line, slider, timeline] = ["cursor-line", "cursor-slider", "timeline"].map(element);
  const draw = () => {
    const share = (cursor.time - view.from) / (view.to - view.from);
    line.hidden = share < 0 || share > 1;
    line.style.left = `calc(${AXIS_LEFT}px + (100% - ${AXIS_LEFT + AXIS_RIGHT}px) * ${share})`;
    Object.assign(slider, { min: view.from, max: view.to, value: cursor.time });
    slider.setAttribute("aria-valuetext", secondsText(cursor.time, 2));
  };
  slider.addEventListener("input", () => cursor.set(Number(slider.value)));
  slider.addEventListener("keydown", (event) => event.stopPropagation()); // its arrow keys do not move the charts
  timeline.addEventListener("click", (event) => {
    const track = event.target.closest(".lane .track")?.getBoundingClientRect();
    if (!track) return;
    const pointed = view.from + ((event.clientX - track.left) / track.width) * (view.to - view.from);
    cursor.set(Number(event.target.dataset.time ?? pointed));
  });
  cursor.onChange(draw);
  view.onChange(draw);
  draw();
}
