// "Share as link": the description in the editor, its search, and the steps that are shown.

import { editor } from "./description.js";
import { byId, messageOf } from "./dom.js";
import { encode } from "./link.js";

/** @import { Shared } from "./types.js" */

const link = byId("link", HTMLInputElement);
const message = byId("link-message", HTMLElement);

/** Counts the calls of {@link hideLink}, so that a link that is still being made can tell that it is outdated. */
let generation = 0;

/** Removes the link, which must never stand beside anything that it does not contain. */
export function hideLink() {
  generation += 1;
  link.hidden = true;
  link.value = "";
  message.textContent = "";
}

/**
 * Shows and copies a link to the description in the editor.
 * @param {Omit<Shared, "description">} rest What else the link contains.
 */
export async function share(rest) {
  hideLink();
  const own = generation;
  let fragment;
  try {
    fragment = await encode({ description: editor.text, ...rest });
  } catch (error) {
    if (own === generation) message.textContent = `This cannot be shared: ${messageOf(error)}.`;
    return;
  }
  if (own !== generation) return;
  link.value = new URL(fragment, location.href).href;
  link.hidden = false;
  link.focus();
  link.select();
  const isCopied = await copy(link.value);
  if (own !== generation) return;
  const contents = rest.trace === undefined ? "the description" : "the description and the steps that are shown";
  message.textContent = `${isCopied ? "The link is copied" : "Copy this link"}. It contains ${contents}.`;
}

/**
 * @param {string} text
 * @returns {Promise<boolean>} Whether the browser has let the page write to the clipboard.
 */
async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    return false;
  }
}
