// Looks up the states that cluster_data.py has computed, and holds the cursor: the instant that the page draws.

const NODES_UNFOLDED = 12; // a larger cluster folds its quiet groups
const NAME_UNBROKEN = 24; // a longer name may break across lines
const NOT_OBSERVED = "not observed";

// Returns the last of some items, sorted by `from`, that has begun at a time; undefined if none has.
function itemAt(items, time) {
  let low = 0, high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (items[middle].from <= time) low = middle + 1;
    else high = middle;
  }
  return items[low - 1];
}

class Cluster {
  constructor(run) {
    const { nodes, groups, helpers, zones, clients, links, moment } = run.cluster;
    Object.assign(this, { run, nodes, links, moment });
    nodes.forEach((node, number) => {
      node.number = number;
      node.faults = run.faults.filter((fault) => fault.targets.includes(node.name));
      node.isQuiet = !node.faults.length && node.states.filter((state) => state.condition !== NOT_OBSERVED).length <= 1;
    });
    const section = (kind, name, numbers) => ({ kind, name, nodes: numbers.map((number) => nodes[number]) });
    const replicas = groups.flatMap(([, numbers]) => numbers);
    this.sharesNodes = new Set(replicas).size < replicas.length; // as the partitions of a topic do
    this.sections = [
      ...(this.sharesNodes ? [section("group", "brokers", [...new Set(replicas)])] : groups.map((group) => section("group", ...group))),
      ...helpers.map((role) => section("helper", ...role)),
      section("client", "clients", clients),
    ].filter(({ nodes }) => nodes.length);
    this.zones = zones.map((zone) => section("zone", ...zone));
    for (const { kind, nodes } of this.sections) nodes.forEach((node) => (node.kind ??= kind));
    this.names = new Set([...nodes, ...this.sections, ...this.zones].map(({ name }) => name).filter((name) => name.includes("-") && name.length <= NAME_UNBROKEN));
    this.selected = null; // the node whose log is shown
    this.isObserved = replicas.some((number) => nodes[number].states.some((state) => state.condition === "up"));
    this.canFold = nodes.length - clients.length > NODES_UNFOLDED;
    this.isFolded = this.canFold;
    this.longestLog = Math.max(1, ...nodes.map((node) => node.ends.reduce((most, { end }) => Math.max(most, end), 0)));
    this.steps = stepsOf(this);
  }

  // Returns the nodes of a section that are shown as one: all of a quiet group, or the quiet ones of many brokers.
  folded({ nodes }) {
    const quiet = nodes.filter((node) => node.isQuiet);
    const folds = this.isFolded && quiet.length > 1 && (quiet.length === nodes.length || nodes.length > NODES_UNFOLDED);
    return folds ? quiet : [];
  }

  // Tells whether all servers of a zone are down.
  isZoneDown(zone, time) {
    const states = zone.nodes.filter((node) => node.kind !== "client").map((node) => itemAt(node.states, time));
    const started = states.filter((state) => state.condition !== "not started");
    return started.length > 0 && started.every((state) => state.isDown);
  }

  // Returns how many acknowledged messages only this node holds, at least.
  heldAlone(node, time) {
    const current = node.alone.filter((copies) => time < copies.to);
    return current.reduce((sum, copies) => sum + lowerBound(copies.acknowledged, time + 0.0005), 0);
  }

  // Returns the groups with several leaders, each as its name and these nodes.
  rivals(time) {
    const leaders = new Map();
    for (const node of this.nodes) {
      for (const group of itemAt(node.states, time).leads) leaders.set(group, [...(leaders.get(group) ?? []), node]);
    }
    return [...leaders].filter(([, nodes]) => nodes.length > 1);
  }

  // Returns the spans in which a node is not the only leader of one of its groups.
  rivalry(node) {
    if (!this.rivalries) {
      this.rivalries = this.nodes.map(() => []);
      const times = [...new Set(this.nodes.flatMap((each) => each.states.map((state) => state.from)))].sort((a, b) => a - b);
      times.forEach((from, place) => {
        for (const rival of new Set(this.rivals(from).flatMap(([, nodes]) => nodes))) {
          const spans = this.rivalries[rival.number], to = times[place + 1] ?? this.run.end;
          if (spans.at(-1)?.to === from) spans.at(-1).to = to;
          else spans.push({ from, to });
        }
      });
    }
    return this.rivalries[node.number];
  }
}

class Cursor {
  constructor(cluster) {
    Object.assign(this, { cluster, time: cluster.moment, listeners: [], isPlaying: false });
  }

  onChange(listener) {
    this.listeners.push(listener);
  }

  set(time, isPlaying = false) {
    const { begin, end } = this.cluster.run;
    this.time = Math.min(Math.max(time, begin), end);
    this.isPlaying = isPlaying && time < end;
    this.listeners.forEach((listener) => listener());
  }

  step(by) {
    const { steps } = this.cluster;
    const step = by > 0 ? steps.find(({ from }) => from > this.time) : steps.findLast(({ from }) => from < this.time);
    this.set(step?.from ?? this.time);
  }

  // Plays the run in real time, or faster if it is long; or stops playing. It begins anew at the first use and at the end.
  toggle() {
    const PLAYING_S = 20;
    const { begin, end } = this.cluster.run;
    cancelAnimationFrame(this.frame);
    if (this.isPlaying) return this.set(this.time);
    const from = this.time === this.cluster.moment || this.time >= end ? begin : this.time;
    const speed = Math.max(1, (end - begin) / PLAYING_S);
    const started = performance.now();
    const advance = () => {
      if (!this.isPlaying) return;
      this.set(from + ((performance.now() - started) / 1000) * speed, true);
      this.frame = requestAnimationFrame(advance);
    };
    this.isPlaying = true;
    advance();
  }
}
