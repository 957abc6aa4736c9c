// Draws the cluster at the cursor's time. Hosts that reach each other share a panel, and a cut is a wall between two.

const SIGNS = { killed: "✕", destroyed: "✕", down: "✕", "no power": "✕", paused: "‖", "no answer": "?", [NOT_OBSERVED]: "?" };

function stateClass(state) {
  if (state.isDown) return "down";
  if (state.condition === "up") return state.leads.length ? "leads" : "up";
  return state.condition === "no answer" ? "silent" : "unobserved";
}

const withTerm = (text, state) => (state.term ? `${text}, ${state.term}` : text);

function stateText(state) {
  if (state.condition === "up") return state.leads.length ? `★ ${state.role}` : state.role || "up";
  return [SIGNS[state.condition], state.condition].filter(Boolean).join(" ");
}

const fullStateText = (state) => (state.condition === "up" ? withTerm(stateText(state), state) : stateText(state));

// Returns the two sides of a cut, the smaller one first; null unless all cuts lie between two such sides.
function sidesOf(cuts) {
  const lost = new Map(); // by host: to which hosts and from which hosts its packets are lost
  for (const [sender, receiver] of cuts) {
    lost.set(sender, [...(lost.get(sender) ?? []), `>${receiver}`]);
    lost.set(receiver, [...(lost.get(receiver) ?? []), `<${sender}`]);
  }
  const sides = new Map();
  for (const [host, links] of [...lost].sort(([a], [b]) => a - b)) {
    const key = links.sort().join();
    sides.set(key, [...(sides.get(key) ?? []), host]);
  }
  return sides.size === 2 ? [...sides.values()].sort((a, b) => a.length - b.length) : null;
}

class ClusterPicture {
  constructor(cluster, cursor, elements) {
    Object.assign(this, { cluster, cursor, elements });
    cursor.onChange(() => this.draw());
    this.draw();
  }

  draw() {
    const { cluster, cursor, elements } = this;
    this.time = cursor.time;
    this.links = itemAt(cluster.links, this.time);
    this.rivals = cluster.rivals(this.time);
    elements.time.textContent = secondsText(this.time, 2);
    elements.play.textContent = cursor.isPlaying ? "pause" : "play";
    elements.drawing.replaceChildren(...this.outage(), ...this.alarms(), ...this.network(), ...this.notes());
    keepWhole(elements.drawing, cluster.names);
  }

  // Returns a line with the zones that are down and the outage at the cursor; nothing while the cluster is whole and serves.
  outage() {
    const { cluster, time } = this;
    const covers = (span) => span && span[0] <= time && time <= span[1];
    const sentences = cluster.zones.filter((zone) => cluster.isZoneDown(zone, time)).map((zone) => `${zone.name} is down.`);
    const outages = cluster.run.outages.filter(({ span }) => covers(span));
    const isSilent = outages.some(({ silence }) => covers(silence));
    sentences.push(...(isSilent ? [silenceText(this.cluster.run)] : new Set(outages.map(({ sentence }) => sentence))));
    return sentences.length ? [make(isSilent ? "p.outage-now" : "p.outage-now.partial", sentences.join(" "))] : [];
  }

  alarms() {
    const { words, leaders } = this.cluster.run;
    return this.rivals.slice(0, 3).map(([group, nodes]) => {
      const count = nodes.length === 2 ? "Two" : nodes.length;
      const names = nodes.map((node) => node.name).join(" and ");
      return make("p.alarm", make("b", `${count} ${words.leader}s at once: `), leaders.length > 1 ? `${names}, in ${group}` : names);
    });
  }

  network() {
    const { cuts } = this.links;
    const hosts = this.cluster.nodes.map((node) => node.number);
    const sides = sidesOf(cuts);
    if (!sides) return [this.panel(hosts), ...(cuts.length ? [this.matrix(cuts)] : [])];
    const [left, right] = sides;
    const isCut = (from, to) => cuts.some(([sender, receiver]) => sender === from[0] && receiver === to[0]);
    const wall = make("div.wall", this.arrow("right", isCut(left, right)), this.arrow("left", isCut(right, left)));
    const others = hosts.filter((host) => !left.includes(host) && !right.includes(host));
    const split = make("div.sides", this.panel(left), wall, this.panel(right));
    return others.length ? [split, this.panel(others, "These reach both sides")] : [split];
  }

  arrow(direction, isCut) {
    const label = `packets to the ${direction} ${isCut ? "are lost" : "pass"}`;
    const shaft = make("i.shaft", isCut && make("b", "✕"));
    return make(`div.arrow.to-${direction}.${isCut ? "cut" : "open"}`, { role: "img", "aria-label": label, title: label }, shaft, isCut ? "blocked" : "open");
  }

  // Returns a table of senders and receivers, for cuts that no wall can show, such as a ring.
  matrix(cuts) {
    const hosts = [...new Set(cuts.flat())].sort((a, b) => a - b);
    const lost = new Set(cuts.map(String));
    const cell = (from, to) => (lost.has(`${from},${to}`) ? make("td.bad", "✕") : make("td", from === to ? "" : "·"));
    const head = make("tr", make("th", "✕: packets are lost from ↓ to →"), hosts.map((_, place) => make("th", place + 1)));
    const rows = hosts.map((from, place) => make("tr", make("th", `${place + 1} ${this.cluster.nodes[from].name}`), hosts.map((to) => cell(from, to))));
    return make("div.wide", make("table.matrix", head, rows));
  }

  panel(hosts, caption = "") {
    const panel = make("div.side", caption && make("div.side-name", caption));
    let widest = 1;
    const isPresent = (node) => hosts.includes(node.number) && itemAt(node.states, this.time).condition !== "not started";
    const zones = this.cluster.zones.filter((zone) => zone.nodes.some(isPresent));
    if (zones.length) {
      panel.append(make("div.zones", zones.map((zone) => this.zone(zone, zone.nodes.filter(isPresent)))));
      widest = Math.min(zones.length, 2);
    }
    for (const section of this.cluster.sections) {
      const nodes = section.nodes.filter((node) => isPresent(node) && !zones.some((zone) => zone.nodes.includes(node)));
      if (!nodes.length) continue;
      const folded = this.cluster.folded(section).filter((node) => nodes.includes(node));
      const shown = nodes.filter((node) => !folded.includes(node));
      const parts = shown.map((node) => (section.kind === "group" ? this.card(node) : this.chip(node)));
      if (shown.length) panel.append(make(`div.members.${section.kind}`, make("div.side-name", section.name), parts));
      if (folded.length) panel.append(this.summary(section, folded));
      if (section.kind === "group") widest = Math.max(widest, Math.min(shown.length, 2));
    }
    panel.style.flexGrow = widest;
    return panel;
  }

  // Returns the box of a zone with these of its nodes.
  zone(zone, nodes) {
    const isDown = this.cluster.isZoneDown(zone, this.time);
    const folded = this.cluster.folded(zone).filter((node) => nodes.includes(node));
    const shown = nodes.filter((node) => !folded.includes(node));
    return make(
      isDown ? "div.zone.lost" : "div.zone",
      make("b.zone-name", isDown ? `✕ ${zone.name}` : zone.name),
      shown.filter((node) => node.kind === "group").map((node) => this.card(node)),
      shown.filter((node) => node.kind !== "group").map((node) => this.chip(node)),
      folded.length > 0 && this.summary(zone, folded),
    );
  }

  // Returns the name of a server as a button that shows its log.
  logButton(node) {
    const attributes = { type: "button", title: "Show its log", "aria-pressed": String(node === this.cluster.selected) };
    return make("button.node-name", attributes, make("span", node.name));
  }

  summary(section, nodes) {
    const states = nodes.map((node) => itemAt(node.states, this.time));
    const leaders = nodes.filter((_, place) => states[place].leads.length).map((node) => node.name);
    const led = leaders.length === 1 ? ` · ★ ${leaders[0]}` : "";
    const up = states.filter((state) => state.condition === "up").length;
    return make("div.quiet", make("b", section.name), up ? ` ${up} of ${nodes.length} up${led}` : ` ${nodes.length} hosts`);
  }

  // Returns the active faults of a node that neither its condition nor a cut shows, such as a slow disk.
  otherFaults(node, state) {
    const isActive = (fault) => fault.sure[0] <= this.time && this.time < (fault.to ?? 0);
    const faults = node.faults.filter((fault) => isActive(fault) && !(fault.proven && (fault.cuts || state.isDown)));
    return faults.map((fault) => make("div.trouble", fault.proven ? fault.title : `${fault.title} (unproven)`));
  }

  card(node) {
    const state = itemAt(node.states, this.time);
    const isRival = this.rivals.some(([, nodes]) => nodes.includes(node));
    const isolation = !state.isDown && this.links.isolation[node.number];
    const alone = this.cluster.heldAlone(node, this.time);
    const verb = ["destroyed", "no power"].includes(state.condition) ? "held" : "holds";
    return make(
      `div.node.${stateClass(state)}${isRival ? ".rival" : ""}`,
      { "data-node": visible(node.name), "data-log": node.number },
      this.logButton(node),
      make("div.node-state", stateText(state)),
      state.role && make("div.faint", state.condition === "up" ? state.term : withTerm(`was ${state.role}`, state)),
      isolation && make("div.trouble", isolation),
      this.otherFaults(node, state),
      this.logBar(node, state),
      alone > 0 && make("div.alone", `${verb} the only copy of at least `, make("b", counted(alone)), ` acknowledged message${alone > 1 ? "s" : ""}`),
    );
  }

  logBar(node, state) {
    const report = itemAt(node.ends, this.time);
    if (!report) return null;
    const filled = make("i");
    filled.style.width = `${(100 * report.end) / this.cluster.longestLog}%`;
    const text = `${state.condition === "up" ? "log end" : "last log end"} ${counted(report.end)}`;
    return make("div.log-end", { title: `reported at ${secondsText(report.from)}` }, make("div.log-bar", filled), text);
  }

  // Returns a host that has no replica. The lab does not ask client hosts for their state.
  chip(node) {
    const state = itemAt(node.states, this.time);
    const isClient = node.kind === "client";
    const isPlain = state.condition === "up" || (isClient && !state.isDown);
    return make(
      `div.host.${isPlain ? "up" : stateClass(state)}`,
      { "data-node": visible(node.name), "data-log": !isClient && node.number },
      isClient ? make("span", node.name) : this.logButton(node),
      !isPlain && ` ${stateText(state)}`,
      this.otherFaults(node, state),
    );
  }

  // Returns what is known of the links, and the unusual log lines whose mark the cursor is on.
  notes() {
    const notes = this.links.hasUnknown ? [make("p.unknown", "? Links may be cut that the lab has not proven or recorded.")] : [];
    const lines = this.cluster.nodes.flatMap((node) => node.logged.filter(({ from }) => from === this.time).map(({ text }) => `▾ ${node.name}: ${text}`));
    return [...notes, ...lines.map((line) => make("p.logged-line", line))];
  }
}

// Connects the buttons and keys that move the cursor. The arrow keys do so in the picture, and [ and ] everywhere.
function cursorControls(cluster, cursor, view) {
  element("previous-change").addEventListener("click", () => cursor.step(-1));
  element("next-change").addEventListener("click", () => cursor.step(1));
  element("play").addEventListener("click", () => cursor.toggle());
  const step = (directions) => (event) => {
    if (event.ctrlKey !== event.altKey || event.metaKey || !directions[event.key] || event.target.closest("input[type=search], .viewer")) return;
    event.preventDefault();
    event.stopPropagation();
    cursor.step(directions[event.key]);
  };
  element("cluster").addEventListener("keydown", step({ ArrowLeft: -1, ArrowRight: 1 }));
  addEventListener("keydown", step({ "[": -1, "]": 1 }));
  const fold = element("fold");
  fold.hidden = !cluster.canFold;
  fold.addEventListener("click", () => {
    cluster.isFolded = !cluster.isFolded;
    fold.setAttribute("aria-pressed", String(!cluster.isFolded));
    cursor.set(cursor.time);
    view.notify();
  });
}
