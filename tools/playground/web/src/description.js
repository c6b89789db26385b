// The description in the editor, its earlier drafts, and the menu of libraries.

import { byId, element } from "./dom.js";
import { Drafts } from "./drafts.js";
import { Editor } from "./editor.js";
import { Engine } from "./engine.js";
import { OPENING } from "./opening.js";

const field = byId("description", HTMLTextAreaElement);
const library = byId("library", HTMLSelectElement);

/** @type {Map<string, string>} The description of each entry of the menu. */
const templates = new Map([["158", OPENING]]);
/** @type {(() => void)[]} */
const listeners = [];

export const editor = new Editor(field);
export const drafts = new Drafts("leasehold.descriptions", OPENING, byId("drafts", HTMLElement), (text) => {
  editor.text = text;
  announceChange();
});

/**
 * Calls `listener` whenever the description is edited or replaced.
 * @param {() => void} listener
 */
export function onChange(listener) {
  listeners.push(listener);
}

/** Fills the menu of libraries. */
export async function listLibraries() {
  for (const [name, text] of await new Engine().ask("libraries", {})) {
    if (!templates.has(name)) library.append(element("option", { value: name }, name));
    templates.set(name, text);
  }
  selectLibrary();
}

function announceChange() {
  selectLibrary();
  for (const listener of listeners) listener();
}

function selectLibrary() {
  library.value = [...templates].find(([, text]) => text === editor.text)?.[0] ?? "";
}

library.onchange = () => drafts.replace(templates.get(library.value) ?? editor.text, "example");
field.oninput = () => {
  drafts.edit(editor.text);
  announceChange();
};
editor.text = drafts.content;
selectLibrary();
// The field starts as read-only, because the saved draft would overwrite what is typed before this script runs.
field.readOnly = false;
