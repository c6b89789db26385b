// The texts that an input has had. The page replaces the visitor's text only through `Drafts`, so that
// every replacement can be undone.

import { element } from "./dom.js";
import { load, save } from "./storage.js";

/** @import { Source } from "./types.js" */

/** @template T The content of the input. */
export class Drafts {
  /** @type {{content: T, source: Source}[]} */
  #drafts;
  #index;
  #key;
  #show;
  #bar;
  #previous = element("button", { onclick: () => this.#move(-1) }, "Previous text");
  #next = element("button", { onclick: () => this.#move(1) }, "Next text");
  #position = element("span", { className: "muted" });
  #warning = element("p", { className: "unsaved", role: "status" });

  /**
   * Loads the drafts that this tab has saved. The caller shows {@link content} at first.
   * @param {string} key Where they are saved. Change it together with the type `T`.
   * @param {T} initial
   * @param {HTMLElement} parent Gets the buttons that switch between drafts.
   * @param {(content: T) => void} show Puts another draft into the input.
   */
  constructor(key, initial, parent, show) {
    const saved = /** @type {{drafts: {content: T, source: Source}[], index: number} | null} */ (load(key));
    this.#drafts = saved?.drafts ?? [{ content: initial, source: "example" }];
    this.#index = saved?.index ?? 0;
    this.#key = key;
    this.#show = show;
    this.#bar = element("div", { className: "row" }, this.#previous, this.#next, this.#position);
    parent.append(this.#bar, this.#warning);
    this.#showButtons();
  }

  get #current() {
    return /** @type {{content: T, source: Source}} */ (this.#drafts[this.#index]);
  }

  get content() {
    return this.#current.content;
  }

  /**
   * Records what the visitor has typed.
   * @param {T} content
   */
  edit(content) {
    this.#drafts[this.#index] = { content, source: "visitor" };
    this.#save();
  }

  /**
   * Shows another text, and keeps the present one as the previous draft.
   * @param {T} content
   * @param {Source} source
   */
  replace(content, source) {
    if (JSON.stringify(content) !== JSON.stringify(this.content)) {
      // Otherwise, a look at each library would put a dozen unedited examples before the visitor's text.
      const overwrites = source !== "visitor" && source === this.#current.source;
      if (!overwrites) this.#index += 1;
      this.#drafts.splice(this.#index, overwrites ? 1 : 0, { content, source });
      this.#save();
    }
    this.#show(content);
  }

  /** Returns to the text that a link has replaced, unless the visitor has edited the link's text. */
  leaveLink() {
    if (this.#current.source === "link") this.#move(-1);
  }

  /** @param {1 | -1} by */
  #move(by) {
    if (!this.#drafts[this.#index + by]) return;
    this.#index += by;
    this.#save();
    this.#show(this.content);
  }

  #save() {
    const isSaved = save(this.#key, { drafts: this.#drafts, index: this.#index });
    this.#warning.textContent = isSaved
      ? ""
      : "The browser cannot store this text, so a reload will lose it. Keep a copy.";
    this.#showButtons();
  }

  #showButtons() {
    this.#bar.hidden = this.#drafts.length === 1;
    // A button with `disabled` would lose the keyboard's focus.
    this.#previous.ariaDisabled = String(this.#index === 0);
    this.#next.ariaDisabled = String(this.#index === this.#drafts.length - 1);
    this.#position.textContent = `${this.#index + 1} of ${this.#drafts.length}`;
  }
}
