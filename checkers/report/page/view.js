// The part of the run that all charts and lists show. It is also kept in the address of the page, so that a link leads to it.

class View {
  constructor(begin, end) {
    this.begin = begin;
    this.end = end;
    this.from = begin;
    this.to = end;
    this.message = null;
    this.listeners = [];
  }

  get whole() {
    return this.to - this.from > (this.end - this.begin) * 0.9999;
  }

  onChange(listener) {
    this.listeners.push(listener);
  }

  show(from, to) {
    const span = Math.min(Math.max(to - from, 0.001), this.end - this.begin);
    const middle = (from + to) / 2;
    this.from = Math.min(Math.max(this.begin, middle - span / 2), this.end - span);
    this.to = this.from + span;
    this.write();
    this.notify();
  }

  notify() {
    this.listeners.forEach((listener) => listener());
  }

  showAll() {
    this.show(this.begin, this.end);
  }

  zoom(factor, around = (this.from + this.to) / 2) {
    this.show(around - (around - this.from) * factor, around + (this.to - around) * factor);
  }

  move(share) {
    const step = (this.to - this.from) * share;
    const kept = Math.min(Math.max(step, this.begin - this.from), this.end - this.to);
    this.show(this.from + kept, this.to + kept);
  }

  choose(message) {
    this.message = message;
    this.write();
  }

  // Writes the shown part and the chosen message into the address, so that it can be sent as a link.
  write() {
    const words = new URLSearchParams();
    if (!this.whole) {
      words.set("from", this.from.toFixed(3));
      words.set("to", this.to.toFixed(3));
    }
    if (this.message !== null) words.set("message", this.message);
    const hash = words.toString() ? `#${words}` : " ";
    try {
      history.replaceState(null, "", hash.trim() || location.pathname + location.search);
    } catch {
      // a page inside a frame may not be allowed to change its address
    }
  }

  static read() {
    const words = new URLSearchParams(location.hash.slice(1));
    const [from, to, at] = [words.get("from"), words.get("to"), words.get("at")].map((word) => (word === null ? NaN : Number(word)));
    return { from, to, at, message: words.get("message") };
  }
}
