// Pasted MONITOR logs, and what they show.

import { byId, capitalised, element, messageOf, pointAt, showVerdict } from "./dom.js";
import { Cancelled, Engine } from "./engine.js";
import { describeFailure } from "./failure.js";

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
  const { severity, coverage, warnings, notes } = diagnosis;
  const headline = capitalised(diagnosis.verdict);
  if (severity !== null) {
    showVerdict(verdict, severity === "error" ? "fails" : "incomplete", `${headline}.`, coverage);
  } else if (warnings.length > 0) {
    showVerdict(verdict, "incomplete", `${headline}, but see the warnings.`, coverage);
  } else {
    showVerdict(verdict, "passes", `${headline}.`, coverage);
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
 */
function item(severity, text) {
  const label = element("strong", { className: "severity" }, `${severity}: `);
  return element("li", { className: severity }, element("p", {}, label, text));
}

/** @param {Diagnosis["findings"][number]} finding */
function findingItem(finding) {
  const body = describeFailure(finding.severity, finding, finding.extent);
  if (finding.example) {
    const [caption, lines] = finding.example;
    const rows = lines.map((cells) => element("tr", {}, ...cells.map((cell) => element("td", {}, cell))));
    body.append(element("table", {}, element("caption", {}, caption), ...rows));
  }
  return element("li", {}, body);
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
