// Pasted MONITOR logs, and what they show.

import { byId, counted, element, messageOf, pointAt, showVerdict } from "./dom.js";
import { Cancelled, Engine } from "./engine.js";

/** @import { Diagnosis } from "./types.js" */

const MAX_SERVERS = 9;

const fields = byId("logs", HTMLElement);
const keys = byId("keys", HTMLInputElement);
const addServer = byId("add-server", HTMLButtonElement);
const cancel = byId("cancel-log", HTMLButtonElement);
const verdict = byId("log-verdict", HTMLElement);
const findings = byId("log-findings", HTMLElement);
const timeline = byId("timeline", HTMLImageElement);

const engine = new Engine();

function addField() {
  // A spell checker may send text to its vendor.
  const field = element("textarea", { rows: 10, wrap: "off", spellcheck: false, oninput: forget });
  field.autocomplete = "off";
  field.placeholder = '1700000000.000001 [0 10.0.0.1:50000] "SET" "lock:a" "token" "NX" "PX" "8000"';
  fields.append(element("label", {}, `Log of server ${fields.children.length + 1}`, field));
  addServer.hidden = fields.children.length >= MAX_SERVERS;
  return field;
}

/** Ends the diagnosis and removes its verdict, which must never stand beside other logs. */
function forget() {
  engine.cancel();
  cancel.hidden = timeline.hidden = true;
  findings.replaceChildren();
  showVerdict(verdict, "none", "Not checked.", "Paste a log, then press Diagnose.");
}

async function diagnose() {
  forget();
  const logs = [...fields.querySelectorAll("textarea")].map((field) => field.value);
  // A field that was added by mistake would count as a server, and so change the majority.
  while (logs.length > 1 && !logs.at(-1)?.trim()) logs.pop();
  showVerdict(verdict, "running", "Reading…", "No verdict yet.");
  cancel.hidden = false;
  try {
    show(await engine.ask("diagnose", { logs, keys: keys.value.split(/\s+/).filter(Boolean) }));
  } catch (error) {
    if (error instanceof Cancelled) return;
    showVerdict(verdict, "error", "No verdict.", messageOf(error));
  }
  cancel.hidden = true;
  verdict.scrollIntoView({ block: "nearest" });
}

/** @param {Diagnosis} diagnosis */
function show(diagnosis) {
  const { failures, locks, coverage, warnings, notes } = diagnosis;
  if (failures > 0) {
    showVerdict(verdict, "fails", `${counted(failures, "lock failure")}.`, coverage);
  } else if (locks === 0) {
    showVerdict(verdict, "not_checked", "No locks seen, so nothing was checked.", coverage);
  } else if (diagnosis.doubt !== null) {
    showVerdict(verdict, "incomplete", `${diagnosis.doubt}.`, coverage);
  } else if (warnings.length > 0) {
    showVerdict(verdict, "incomplete", "No lock failure found, but see the warnings.", coverage);
  } else {
    showVerdict(verdict, "passes", "No lock failure found.", coverage);
  }
  findings.replaceChildren(
    ...diagnosis.findings.map(findingItem),
    ...warnings.map((text) => item("warning", text)),
    ...notes.map((text) => item("note", text)),
  );
  timeline.hidden = diagnosis.timeline === null;
  if (diagnosis.timeline) pointAt(timeline, diagnosis.timeline, "image/svg+xml");
}

/**
 * @param {string} severity
 * @param {string} text
 * @param {HTMLElement[]} details
 */
function item(severity, text, ...details) {
  const label = element("strong", { className: "severity" }, `${severity}: `);
  const body = element("div", {}, element("p", {}, label, text), ...details);
  return element("li", { className: severity }, body);
}

/** @param {Diagnosis["findings"][number]} finding */
function findingItem({ severity, sentence, cause, key, count, seen, remedy, evidence }) {
  const basis = seen === count ? "seen" : `${seen} seen, ${count - seen} inferred`;
  const rows = evidence.map((cells) =>
    element("tr", {}, ...cells.map((cell) => element("td", {}, cell))),
  );
  return item(
    severity,
    `${sentence} [${cause}]`,
    element("p", {}, `${counted(count, "time")} (${basis}) on `, element("code", {}, key)),
    element("p", { className: "remedy" }, `→ ${remedy}`),
    element("table", {}, ...rows),
  );
}

async function showExample() {
  const text = await new Engine().ask("example", {});
  fields.replaceChildren();
  addField().value = text;
  keys.value = "";
  await diagnose();
}

byId("diagnose", HTMLButtonElement).onclick = diagnose;
byId("example", HTMLButtonElement).onclick = () =>
  showExample().catch((error) => showVerdict(verdict, "error", "No verdict.", messageOf(error)));
addServer.onclick = () => addField().focus();
cancel.onclick = keys.oninput = forget;
addField();
forget();
