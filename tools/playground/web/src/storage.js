// Keeps values across a reload, and across a visit to another page. They stay in the storage of the tab
// and end with it, because a pasted log can contain secrets.

/** @type {Map<string, string | null>} The JSON that this page has last read or written under each key. */
const known = new Map();
/** @type {Set<string>} The keys whose last value could not be saved. */
const unsaved = new Set();

/** @param {string} key */
function read(key) {
  try {
    return sessionStorage.getItem(key);
  } catch {
    return null;
  }
}

/**
 * @param {string} key
 * @returns {unknown} `null` if nothing is saved, or if the storage is blocked.
 */
export function load(key) {
  const json = read(key);
  known.set(key, json);
  return JSON.parse(json ?? "null");
}

/**
 * Saves a value. If the storage is full or blocked, the browser will ask before it leaves the page.
 * @param {string} key
 * @param {unknown} value
 * @returns {boolean} Whether it is saved.
 */
export function save(key, value) {
  try {
    const json = JSON.stringify(value);
    sessionStorage.setItem(key, json);
    known.set(key, json);
    unsaved.delete(key);
  } catch {
    unsaved.add(key);
  }
  window.onbeforeunload = unsaved.size > 0 ? (event) => event.preventDefault() : null;
  return !unsaved.has(key);
}

// Back can revive a page from the browser's cache after a later visit in this tab has saved newer values.
// The revived page would overwrite them with its next save.
window.addEventListener("pageshow", ({ persisted }) => {
  if (persisted && [...known].some(([key, json]) => read(key) !== json)) location.reload();
});
