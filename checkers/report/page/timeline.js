// The timeline between the charts: the faults, the counter-example, the nodes, the leaders of each partition, the outages, and when the load was idle.

const measure = document.createElement("canvas").getContext("2d");
const LABEL_PX = 10;
const silenceText = (run) => (run.hasMessages ? "No send is acknowledged." : "No write succeeds.");

function widthOf(text, weight = 600) {
  measure.font = `${weight} 12px system-ui`;
  return measure.measureText(text).width + LABEL_PX;
}

function leadershipText({ words, claimedBy }, group, span) {
  const term = span.term === "" ? "" : `, ${words.term} ${span.term}`;
  return `${span.node} ${claimedBy ? "claims to lead" : "leads"} ${group}${term}`;
}

// Distributes items, which reach `from` one pixel `to` another, over lanes in which they are at least `gap` apart.
function withoutOverlap(items, gap) {
  const lanes = [];
  for (const item of items) {
    const free = lanes.find((lane) => lane.every((other) => other.to + gap <= item.from || item.to + gap <= other.from));
    if (free) free.push(item);
    else lanes.push([item]);
  }
  return lanes;
}

class Timeline {
  constructor(run, view, cluster, element) {
    Object.assign(this, { run, view, cluster, element });
    this.nodes = [...new Set(run.leaders.flatMap((group) => group.spans.map((span) => span.node)))].sort();
    view.onChange(() => this.draw());
    new ResizeObserver(() => this.draw()).observe(element);
    this.draw();
  }

  draw() {
    const wide = this.element.clientWidth - AXIS_LEFT - AXIS_RIGHT;
    const scale = wide / (this.view.to - this.view.from);
    const x = (time) => Math.min(Math.max((time - this.view.from) * scale, 0), wide);
    const { leaders, words, claimedBy } = this.run;
    // The lanes of the nodes already show the leaders, unless nodes are in several groups or were not observed.
    const groups = this.cluster.isObserved && !this.cluster.sharesNodes ? [] : leaders;
    const rows = groups.map((group) => this.leaders(group, x, leaders.length > 1 ? group.group : words.leader));
    const whose = leaders.length > 1 ? `the ${words.leader} of each ${words.queue}` : `the ${words.leader}`;
    const caption = claimedBy && rows.length ? make("div.plot-name", `${whose}, as ${claimedBy} claims`) : "";
    const lanes = this.cluster.nodes.length ? new NodeLanes(this, this.cluster, x).rows() : [];
    const programs = this.run.keys ? programLanes(this, x) : [];
    this.element.replaceChildren(...programs, ...this.faults(x, wide), ...this.example(x, wide), ...lanes, caption, ...rows, ...this.outages(x), ...this.idle(x));
    this.element.style.setProperty("--track", `${wide}px`);
  }

  row(name, parts) {
    const shown = widthOf(name, 400) > AXIS_LEFT ? name.replace(/^partition-/, "no. ") : name;
    return make("div.strip", make("span.strip-name", { title: visible(name) }, shown), make("div.track", ...parts));
  }

  part(kind, text, tip, left, width, target) {
    const element = make(`button.part.${kind}`, { type: "button", title: visible(tip), "aria-label": visible(tip) }, text);
    element.style.left = `${left}px`;
    element.style.width = `${Math.max(width, 3)}px`;
    element.addEventListener("click", () => {
      const rim = Math.max((target[1] - target[0]) * 0.15, 0.25);
      this.view.show(target[0] - rim, target[1] + rim);
    });
    return element;
  }

  leaders(group, x, name) {
    const spans = group.spans.filter((span) => span.to >= this.view.from && span.from <= this.view.to);
    const bar = (kind, span, from, text) => {
      const tip = `${leadershipText(this.run, group.group, span)}: seen from ${secondsText(span.from)} to ${secondsText(span.to)}`;
      const hue = `hue${this.nodes.indexOf(span.node) % 4}`;
      return this.part(`${kind}.${hue}`, text, tip, x(from), x(span.to) - x(from), [span.from, span.to]);
    };
    const parts = spans.map((span) => bar("led", span, span.from, widthOf(span.node, 500) <= x(span.to) - x(span.from) ? span.node : ""));
    // A successor covers the rest of a deposed leader's bar, so that rest is drawn again as a thin one.
    spans.forEach((span, place) => {
      const next = spans[place + 1];
      if (next && next.node !== span.node && next.from < span.to && span.to < next.to) parts.push(bar("deposed", span, next.from, ""));
    });
    return this.row(name, parts.length ? parts : [make("span.beside", `no ${this.run.words.leader}`)]);
  }

  // Chooses the longest label that fits for a fault, and its place: inside the bar, after it, or before it.
  label(fault, left, right, wide) {
    const unnamed = fault.targets.filter((name) => !fault.title.includes(name));
    const targets = unnamed.length > 2 ? `${unnamed.length} nodes` : unnamed.join(", ");
    const doubt = fault.proven ? "" : " (unproven)";
    for (const words of [targets ? `${fault.title} · ${targets}` : fault.title, fault.title, fault.title.split(/[ :]/)[0]]) {
      const text = words + doubt;
      const room = widthOf(text);
      const inside = room <= right - left;
      const before = !inside && right + room > wide;
      if (!before || left - room >= 0) return { text, room, inside, before };
    }
    return { text: "", room: 0, inside: false, before: false };
  }

  // Returns a row for each operation of the counter-example, with its label on the side that has more room, or
  // above it if neither has enough.
  example(x, wide) {
    return this.run.example.map(({ text, node, tip, from, to, isImpossible }, number) => {
      const [left, right] = [x(from), Math.max(x(to), x(from) + 5)];
      const isBefore = left > wide - right;
      const call = isImpossible ? `✕ ${text}` : text;
      const withNode = `${call} at ${node}`;
      const fitting = [withNode, call].find((one) => widthOf(one, 400) + 5 <= Math.max(left, wide - right));
      const label = make("span.beside", fitting ?? withNode);
      if (fitting) Object.assign(label.style, isBefore ? { right: `${wide - left + 5}px` } : { left: `${right + 5}px` });
      const bar = this.part("call", "", tip, left, right - left, [from, to]);
      const row = this.row(number ? "" : "example", to < this.view.from || from > this.view.to ? [] : [bar, label]);
      row.classList.add("of-example");
      row.classList.toggle("stacked", !fitting);
      row.classList.toggle("impossible", isImpossible);
      return row;
    });
  }

  // Returns rows with the outages, in which no two overlap; no row for a run without any. The whole topic's come first.
  outages(x) {
    const inView = this.run.outages.filter(({ span }) => span[1] >= this.view.from && span[0] <= this.view.to);
    inView.sort((a, b) => Boolean(b.silence) - Boolean(a.silence));
    const lanes = withoutOverlap(inView.map((outage) => ({ ...outage, from: x(outage.span[0]), to: x(outage.span[1]) })), 0);
    const bar = ({ span, length, sentence, silence }) => {
      const width = x(span[1]) - x(span[0]);
      const text = widthOf(length, 500) <= width ? length : "";
      const tip = `Outage of ${length}. ${silence ? silenceText(this.run) : sentence}`;
      return this.part(silence ? "outage" : "outage.partial", text, tip, x(span[0]), width, span);
    };
    if (this.run.outages.length && !lanes.length) lanes.push([]);
    return lanes.map((lane, number) => this.row(number ? "" : "outages", lane.map(bar)));
  }

  // Returns a row with the spans in which the producers sent nothing; no row for a run without any.
  idle(x) {
    const spans = this.run.idle ?? [];
    const visibleSpans = spans.filter(([from, to]) => to >= this.view.from && from <= this.view.to);
    const parts = visibleSpans.map(([from, to]) => {
      const tip = `the load is idle from ${secondsText(from, 2)} to ${secondsText(to, 2)}`;
      const width = x(to) - x(from);
      return this.part("idle", widthOf("idle", 500) <= width ? "idle" : "", tip, x(from), width, [from, to]);
    });
    return spans.length ? [this.row("load", parts)] : [];
  }

  // Distributes the faults over rows in which neither their bars nor their labels overlap.
  faults(x, wide) {
    const items = [];
    for (const fault of this.run.faults) {
      const end = fault.to ?? fault.sure[0];
      if (end < this.view.from || fault.from > this.view.to) continue;
      const [left, right] = [x(fault.from), Math.max(x(end), x(fault.from) + 3)];
      const { text, inside, before, room } = this.label(fault, left, right, wide);
      const [from, to] = inside ? [left, right] : before ? [left - room, right] : [left, right + room];
      items.push({ fault, end, text, left, right, inside, before, room, from, to });
    }
    return withoutOverlap(items, 4).map((lane, number) => {
      const parts = lane.flatMap(({ fault, end, text, left, right, inside, before, room }) => {
        const until = fault.to === null ? "permanent" : `healed at ${secondsText(fault.to, 2)}`;
        const tip = `${fault.title} on ${fault.on} at ${secondsText(fault.from, 2)}, ${until}`;
        const kind = fault.proven ? (fault.to === null ? "fault.for-good" : "fault") : "fault.unproven";
        const bar = this.part(kind, inside ? text : "", tip, left, right - left, [fault.from, end]);
        if (inside) return [bar];
        const label = make("span.beside", text);
        label.style.left = `${before ? left - room + 4 : right + 5}px`;
        return [bar, label];
      });
      return this.row(number ? "" : "faults", parts);
    });
  }
}
