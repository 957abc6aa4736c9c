// Creates elements and formats numbers. Texts of users are only inserted as text, never as markup, and characters that
// are invisible or change the direction of the text are escaped.

const UNSEEN = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;

function visible(text) {
  return String(text).replace(UNSEEN, (character) => "\\u" + character.charCodeAt(0).toString(16).padStart(4, "0"));
}

// make("td.num", "12") or make("ul", {}, ...children): text becomes text, never markup.
function make(selector, ...parts) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag || "div");
  if (classes.length) element.className = classes.join(" ");
  for (const part of parts.flat()) {
    if (part === null || part === undefined || part === false) continue;
    if (part instanceof Node) element.append(part);
    else if (typeof part === "object") {
      for (const [name, value] of Object.entries(part)) {
        if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
        else if (value !== false && value !== null) element.setAttribute(name, value === true ? "" : value);
      }
    } else element.append(visible(part));
  }
  return element;
}

// Keeps a browser from breaking these names at their hyphens, in all prose below an element.
function keepWhole(root, names) {
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  const texts = [];
  while (walker.nextNode()) {
    const text = walker.currentNode;
    if (text.data.includes("-") && text.parentElement.matches("h1, p, li, td, b, span, .trouble")) texts.push(text);
  }
  for (const text of texts) {
    const parts = text.data.split(/([\w-]+)/);
    if (!parts.some((part) => names.has(part))) continue;
    const parent = text.parentElement;
    text.replaceWith(...parts.map((part) => (names.has(part) ? make("bdi.whole", part) : part)));
    parent.normalize();
  }
}

const { format: counted } = new Intl.NumberFormat("en-US");

// A term may have the number of promotions in its upper 32 bits: 1.3 is the third start after the first promotion.
const termText = (number) => (number < 2 ** 32 ? String(number) : `${Math.floor(number / 2 ** 32)}.${number % 2 ** 32}`);

function secondsText(seconds, digits = 3) {
  return `${seconds.toFixed(digits)} s`;
}

function spanText(seconds) {
  if (seconds >= 1) return `${Number(seconds.toPrecision(3))} s`;
  if (seconds >= 1e-3) return `${Number((seconds * 1e3).toPrecision(3))} ms`;
  return `${Math.round(seconds * 1e6)} µs`;
}

// The smallest round length that cuts `span` into at most so many parts.
function roundStep(span, parts) {
  const power = 10 ** Math.floor(Math.log10(span / parts));
  return [1, 2, 5, 10].map((factor) => factor * power).find((step) => step >= (span / parts) * 0.9999) ?? 10 * power;
}

const element = (id) => document.getElementById(id);

// Makes the buttons work that copy a command.
function copying() {
  for (const button of document.querySelectorAll("[data-copy]")) {
    button.hidden = false;
    button.addEventListener("click", async () => {
      const text = element(button.dataset.copy).textContent;
      try {
        await navigator.clipboard.writeText(text);
        button.textContent = "copied";
      } catch {
        getSelection().selectAllChildren(element(button.dataset.copy)); // a page from a file may not reach the clipboard
      }
    });
  }
}
