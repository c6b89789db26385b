// A field of text with line numbers, which messages and findings refer to.

import { element } from "./dom.js";

export class Editor {
  #field;
  #numbers = element("pre", { className: "line-numbers", ariaHidden: "true" });
  #lineCount = 1;

  /** @param {HTMLTextAreaElement} field Must be on the page, and must not wrap its lines. */
  constructor(field) {
    this.#field = field;
    const frame = element("div", { className: "editor" }, this.#numbers);
    field.replaceWith(frame);
    frame.append(field);
    field.addEventListener("input", () => this.#countLines());
    field.addEventListener("scroll", () => this.#drawNumbers());
    new ResizeObserver(() => this.#drawNumbers()).observe(field);
  }

  get text() {
    return this.#field.value;
  }

  set text(text) {
    this.#field.value = text;
    this.#field.scrollTo(0, 0);
    this.#countLines();
  }

  /**
   * Colours a line, and scrolls the field to it.
   * @param {number} line Counted from 1.
   * @param {"changed" | "invalid"} kind
   */
  mark(line, kind) {
    const field = this.#field;
    field.className = kind;
    field.style.setProperty("--line-number", String(line));
    field.scrollTo(0, (line - 0.5) * this.#lineHeight() - field.clientHeight / 2);
  }

  unmark() {
    this.#field.className = "";
  }

  /**
   * Marks a line that has an error, puts the cursor there, and scrolls the page to the field.
   * @param {number} line Counted from 1.
   */
  showError(line) {
    const linesBefore = this.text.split("\n").slice(0, line - 1);
    const start = linesBefore.reduce((sum, text) => sum + text.length + 1, 0);
    this.#field.focus({ preventScroll: true });
    this.#field.setSelectionRange(start, start);
    this.mark(line, "invalid");
    this.#field.scrollIntoView({ block: "nearest" });
  }

  #lineHeight() {
    return parseFloat(getComputedStyle(this.#field).lineHeight);
  }

  #countLines() {
    this.#lineCount = this.text.split("\n").length;
    this.#field.parentElement?.style.setProperty("--digits", String(Math.max(2, String(this.#lineCount).length)));
    this.#drawNumbers();
  }

  /** Draws only the numbers that are in view, since a log can have a million lines. */
  #drawNumbers() {
    const { scrollTop, clientHeight } = this.#field;
    const lineHeight = this.#lineHeight();
    const above = Math.floor(scrollTop / lineHeight);
    const length = Math.min(Math.ceil(clientHeight / lineHeight) + 1, this.#lineCount - above);
    this.#numbers.textContent = Array.from({ length }, (_, index) => above + index + 1).join("\n");
    this.#numbers.scrollTop = scrollTop - above * lineHeight;
  }
}
