// Pasted MONITOR logs, and what they show.

import { byId, capitalised, element, messageOf, pointAt, showVerdict } from "./dom.js";
import { Drafts } from "./drafts.js";
import { Editor } from "./editor.js";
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
const drafts = new Drafts("leasehold.logs", { logs: [""], keys: "" }, byId("log-drafts", HTMLElement), showInput);
/** @type {Editor[]} One for the log of each server. */
let editors = [];

/** @param {string} log */
function addField(log) {
  // A spell checker may send text to its vendor.
  const field = element("textarea", { rows: 10, wrap: "off", spellcheck: false, oninput: recordEdit });
  field.autocomplete = "off";
  field.placeholder = '1700000000.000001 [0 10.0.0.1:50000] "SET" "lock:a" "token" "NX" "PX" "8000"';
  fields.append(element("label", {}, `Log of server ${fields.children.length + 1}`, field));
  const editor = new Editor(field);
  editor.text = log;
  editors.push(editor);
  addServer.hidden = fields.children.length >= MAX_SERVERS;
  return field;
}

function enteredLogs() {
  return editors.map((editor) => editor.text);
}

function recordEdit() {
  drafts.edit({ logs: enteredLogs(), keys: keys.value });
  forget();
}

/** @param {{logs: string[], keys: string}} input */
function showInput(input) {
  fields.replaceChildren();
  editors = [];
  for (const log of input.logs) addField(log);
  keys.value = input.keys;
  forget();
}

/** Ends the diagnosis and removes its verdict, which must never stand beside other logs. */
function forget() {
  engine.cancel();
  cancel.hidden = timeline.hidden = true;
  findings.replaceChildren();
  for (const editor of editors) editor.unmark();
  showVerdict(verdict, "none", "Not checked.", "Paste a log, then press Diagnose.");
}

async function diagnose() {
  forget();
  const logs = enteredLogs();
  // A field that was added by mistake would count as a server, and so change the majority.
  while (logs.length > 1 && !logs.at(-1)?.trim()) logs.pop();
  showVerdict(verdict, "running", "Reading…", "No verdict yet.");
  cancel.hidden = false;
  try {
    show(await engine.ask("diagnose", { logs, keys: keys.value.split(/\s+/).filter(Boolean) }));
  } catch (error) {
    if (error instanceof Cancelled) return;
    showVerdict(verdict, "error", "No verdict.", messageOf(error));
    const [, log, line] = /^log (\d+): line (\d+):/.exec(messageOf(error)) ?? [];
    editors[Number(log) - 1]?.showError(Number(line));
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
  drafts.replace({ logs: [text], keys: "" }, "example");
  await diagnose();
}

byId("diagnose", HTMLButtonElement).onclick = diagnose;
byId("example", HTMLButtonElement).onclick = () =>
  showExample().catch((error) => {
    forget();
    showVerdict(verdict, "error", "No example.", messageOf(error));
  });
addServer.onclick = () => addField("").focus();
cancel.onclick = forget;
keys.oninput = recordEdit;
showInput(drafts.content);
