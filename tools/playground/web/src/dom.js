// Builds the page from nodes and strings, never from markup.

/**
 * The element with this id.
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function byId(id, type) {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new Error(`the page lacks #${id}`);
  return found;
}

/**
 * A new element. Children that are `false` or `null` are left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {(Node | string | false | null)[]} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function element(tag, properties, ...children) {
  const created = document.createElement(tag);
  Object.assign(created, properties);
  created.append(...children.filter((child) => child !== false && child !== null));
  return created;
}

/**
 * Points an image or a link at some text, and frees what it pointed at before. In an image, an SVG
 * can neither run scripts nor load anything.
 * @param {HTMLImageElement | HTMLAnchorElement} target
 * @param {string} text
 * @param {string} type
 */
export function pointAt(target, text, type) {
  const attribute = target instanceof HTMLImageElement ? "src" : "href";
  URL.revokeObjectURL(target.getAttribute(attribute) ?? "");
  target.setAttribute(attribute, URL.createObjectURL(new Blob([text], { type })));
}

/**
 * Shows a verdict. `status` selects its colour.
 * @param {HTMLElement} target
 * @param {string} status
 * @param {string} headline
 * @param {string} detail
 */
export function showVerdict(target, status, headline, detail) {
  target.dataset.status = status;
  target.replaceChildren(element("strong", {}, headline), " ", element("span", {}, detail));
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/** @param {string} text */
export function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function counted(count, noun) {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}
