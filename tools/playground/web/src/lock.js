// The description of a lock, its searches, and their verdict.

import { byId, capitalised, counted, element, messageOf, showVerdict } from "./dom.js";
import { Cancelled, Engine, EngineError } from "./engine.js";
import { describeFailure } from "./failure.js";
import { fixFor, hideFix, isFixed, showFix, whatRemains } from "./fix.js";
import { OPENING } from "./opening.js";
import { closeTrace, openTrace, showTrace } from "./stepper.js";

/** @import { Finding, Fix, Opening, Origin, Outcome, Reply } from "./types.js" */

const library = byId("library", HTMLSelectElement);
const editor = byId("description", HTMLTextAreaElement);
const cancel = byId("cancel", HTMLButtonElement);
const verdict = byId("verdict", HTMLElement);
const running = byId("running", HTMLElement);
const progress = byId("progress", HTMLProgressElement);
const progressText = byId("progress-text", HTMLElement);
const findings = byId("findings", HTMLElement);
const cautions = byId("cautions", HTMLElement);
const coverage = byId("coverage", HTMLElement);
const limit = byId("limit", HTMLSelectElement);
const seeds = byId("seeds", HTMLInputElement);
const firstSeed = byId("first-seed", HTMLInputElement);

const engine = new Engine();
/** @type {Map<string, string>} The description of each entry of the menu. */
const templates = new Map([["158", OPENING]]);
/** Counts searches and edits, so that a search can tell that it is outdated. */
let generation = 0;
/** @type {Finding[]} Those on the page. */
let listed = [];

/** Fills the menu of libraries. */
export async function listLibraries() {
  for (const [name, text] of await new Engine().ask("libraries", {})) {
    templates.set(name, text);
    library.append(element("option", { value: name }, name));
  }
}

/** Shows go-redsync #158, with the result that the build has computed if it is there. */
export async function showOpening() {
  showUnchecked(OPENING, "");
  showVerdict(verdict, "running", "Loading…", "");
  library.value = "158";
  const own = generation;
  /** @type {Opening | undefined} */
  const opening = await fetch(new URL("opening.json", import.meta.url))
    .then((response) => response.json())
    .catch(() => undefined);
  if (own !== generation) return;
  const first = opening?.outcome.findings[0];
  if (opening?.description !== OPENING || !first) return void check();
  const { outcome, view } = opening;
  const origin = "This result was computed when the page was built; Check repeats it.";
  showFindings({ ...outcome, scope: [...outcome.scope, origin] }, OPENING);
  showVerdict(verdict, outcome.status, ...conclusion(outcome, undefined));
  showTrace(view, originOf(first, OPENING));
}

/**
 * Shows a description that has no verdict yet.
 * @param {string} description
 * @param {string} reason
 */
export function showUnchecked(description, reason) {
  library.value = "";
  editor.value = description;
  closeTrace();
  forget(reason);
}

/**
 * Ends the search and removes its verdict, which must never stand beside another description.
 * @param {string} reason
 */
function forget(reason) {
  generation += 1;
  engine.cancel();
  running.hidden = true;
  hideFix();
  findings.replaceChildren();
  cautions.replaceChildren();
  coverage.replaceChildren();
  showVerdict(verdict, "none", "Not checked.", reason);
}

/** @param {Fix} [fix] The edit that has led to this check. */
function check(fix) {
  const max_states = Number(limit.value);
  return search({ fix }, (description, onUpdate) =>
    engine.ask("check", { description, max_states }, onUpdate),
  );
}

/** @param {Fix} fix */
function applyFix(fix) {
  editor.value = fix.after;
  library.value = "";
  verdict.focus();
  check(fix);
}

function simulate() {
  if (!firstSeed.reportValidity() || !seeds.reportValidity()) return;
  const from = firstSeed.valueAsNumber;
  const count = seeds.valueAsNumber;
  return search({ seedCount: count }, (description, onUpdate) =>
    engine.ask("simulate", { description, from, to: from + count }, onUpdate),
  );
}

/**
 * Runs the checker or the simulator, and shows what it finds as soon as it does.
 * @param {{seedCount?: number, fix?: Fix | undefined}} occasion `seedCount` is only for the simulator.
 * @param {(description: string, onUpdate: (reply: Reply) => void) => Promise<Outcome>} ask
 */
async function search({ seedCount, fix }, ask) {
  const earlier = listed;
  forget("");
  if (fix) {
    showFix(fix, "One line is changed.", "The check will tell whether that helps.");
    openFinding(fix.finding, { title: "Before the fix", description: fix.before, lead: [] });
  } else {
    closeTrace();
  }
  const own = generation;
  const description = editor.value;
  showVerdict(verdict, "running", seedCount ? "Simulating…" : "Checking…", "No verdict yet.");
  running.hidden = false;
  progress.removeAttribute("value");
  progressText.textContent = "Starting";

  /** @type {Outcome | undefined} */
  let known;
  /** @type {Finding | undefined} */
  let opened;
  /** @param {Outcome} outcome */
  const update = (outcome) => {
    known = outcome;
    showFindings(outcome, description);
    const worst = outcome.findings[0];
    if (worst?.severity === "error" && !opened) {
      opened = worst;
      openFinding(worst, originOf(worst, description));
    }
  };
  try {
    const outcome = await ask(description, (reply) => {
      // After a fix, other failures wait until it is known what the fix has done.
      if (reply.partial && fix) known = reply.partial;
      else if (reply.partial) update(reply.partial);
      if (reply.partial?.status === "fails" && !fix) {
        showVerdict(verdict, "running-fails", "Fails.", reply.partial.lock);
      }
      if (!reply.progress) return;
      const { task, count } = reply.progress;
      if (seedCount) progress.value = count / seedCount;
      const done = counted(count, seedCount ? "seed" : "state");
      progressText.textContent = task === "seeds" ? done : `${done}: ${task}`;
    });
    update(outcome);
    showVerdict(verdict, outcome.status, ...conclusion(outcome, seedCount));
    if (fix) concludeFix(fix, outcome, earlier);
  } catch (error) {
    if (own !== generation) return;
    if (known) update(known);
    if (fix) showFix(fix, "One line is changed.", "Whether that helps is not known.");
    const reason = error instanceof Cancelled ? "The search was cancelled" : messageOf(error);
    if (known?.status === "fails") {
      showVerdict(verdict, "fails", "Fails.", `${reason}, so more violations may be missing.`);
    } else if (error instanceof Cancelled) {
      showVerdict(verdict, "incomplete", "No verdict.", `${reason}, so violations may be missing.`);
    } else {
      showVerdict(verdict, "error", "No verdict.", reason);
    }
    if (error instanceof EngineError && error.line !== null) selectLine(error.line);
  }
  if (document.activeElement === cancel) verdict.focus();
  running.hidden = true;
}

/**
 * @param {Outcome} outcome
 * @param {number | undefined} seedCount
 * @returns {[headline: string, detail: string]}
 */
function conclusion({ status, lock, unchecked, findings, has_assumptions }, seedCount) {
  const warnings = findings.filter(({ severity }) => severity === "warning").length;
  const limits = warnings > 0 ? `, with ${counted(warnings, "known limit")} of the library (below)` : "";
  switch (status) {
    case "fails":
      return ["Fails.", lock];
    case "not_checked":
      return ["Not checked.", `${unchecked.join("; ")}.`];
    case "incomplete":
      return [
        "No verdict.",
        `A search stopped at the limit of states, so violations may be missing. ${waysOn()}`,
      ];
    case "passes":
      return seedCount
        ? [
            `No failure in ${counted(seedCount, "seed")}${limits}.`,
            `Seeds are samples; Check tries every order of events. ${lock}`,
          ]
        : [`${has_assumptions ? "Partly checked" : "Passes"}${limits}.`, lock];
  }
}

/**
 * Says what a fix has done, and what remains.
 * @param {Fix} fix
 * @param {Outcome} outcome
 * @param {Finding[]} earlier The findings before it.
 */
function concludeFix(fix, outcome, earlier) {
  const { sentence, failure } = fix.finding;
  if (isFixed(fix, outcome)) {
    showFix(fix, "Fixed:", sentence);
    if (outcome.status === "fails") showVerdict(verdict, "improved", ...whatRemains(outcome, earlier));
  } else if (outcome.findings.some((finding) => finding.failure === failure)) {
    showFix(fix, "This change is not enough.", `Still possible: ${sentence}`);
  } else {
    showFix(fix, "One line is changed.", "Whether that helps is not known.");
  }
}

/** How to get a verdict that needs more states. */
function waysOn() {
  const program = "save the description as lock.toml and run: leasehold check lock.toml";
  return limit.selectedIndex < limit.length - 1
    ? `Choose more “States per search” and press Check, or ${program}`
    : `For more states, ${program}`;
}

/**
 * @param {Outcome} outcome
 * @param {string} description
 */
function showFindings(outcome, description) {
  // An unchanged finding keeps its node, and so the focus.
  const existing = new Map([...findings.children].map((item) => [item.id, item]));
  listed = outcome.findings.filter(({ severity }) => severity !== "harmless");
  listed.forEach((finding, index) => {
    const item = existing.get(idOf(finding)) ?? findingItem(finding, description);
    const place = findings.children[index] ?? null;
    if (place !== item) findings.insertBefore(item, place);
  });

  const risks = outcome.cautions.map(({ text }) => element("li", {}, `${capitalised(text)}.`));
  cautions.replaceChildren(
    ...(risks.length > 0 ? [element("h2", {}, "Outside this check"), element("ul", {}, ...risks)] : []),
  );

  const searches = outcome.searches.map(({ name, states, truncated }) => {
    return `Searched ${name}: ${counted(states, "state")}${truncated ? ", TRUNCATED" : ""}.`;
  });
  const harmless = outcome.findings.filter(({ severity }) => severity === "harmless");
  const lines = [
    ...searches,
    ...outcome.scope,
    ...harmless.map(({ sentence, failure }) => `Harmless by itself: ${sentence} [${failure}]`),
    ...(outcome.digest ? [`Digest of the runs: ${outcome.digest}.`] : []),
  ];
  coverage.replaceChildren(
    element("h2", {}, "What this covers"),
    element("ul", {}, ...lines.map((line) => element("li", {}, line))),
  );
}

/**
 * Two findings can have one failure. Their sentences then differ.
 * @param {Finding} finding
 */
function idOf({ sentence }) {
  return `finding-${sentence.replaceAll(" ", "-")}`;
}

/**
 * @param {Finding} finding
 * @param {string} description
 */
function findingItem(finding, description) {
  const show = async () => {
    await openFinding(finding, originOf(finding, description));
    byId("trace", HTMLElement).scrollIntoView();
    byId("step", HTMLInputElement).focus({ preventScroll: true });
  };
  const actions = element(
    "div",
    { className: "row" },
    fixButton(finding, description, ""),
    finding.trace === null
      ? element("p", { className: "muted" }, "Its steps lie beyond the limit of states.")
      : element("button", { onclick: show }, "Show the steps"),
  );
  return element("li", { id: idOf(finding) }, describeFailure(finding.severity, finding), actions);
}

/**
 * @param {Finding} finding
 * @param {string} description
 * @param {string} className
 */
function fixButton(finding, description, className) {
  const fix = fixFor(finding, description);
  return fix ? element("button", { className, onclick: () => applyFix(fix) }, "Apply the fix") : null;
}

/**
 * What stands above the trace of a finding.
 * @param {Finding} finding
 * @param {string} description
 * @returns {Origin}
 */
function originOf(finding, description) {
  const button = fixButton(finding, description, "primary");
  const lead = [describeFailure(finding.severity, finding), ...(button ? [button] : [])];
  return { title: "How it happens", description, lead };
}

/**
 * @param {Finding} finding
 * @param {Origin} origin
 */
async function openFinding({ trace, failure }, origin) {
  if (!trace) return closeTrace();
  try {
    await openTrace(trace, origin);
  } catch (error) {
    if (error instanceof Cancelled) return;
    closeTrace();
    findings.append(element("li", {}, `The steps of ${failure} cannot be shown: ${messageOf(error)}`));
  }
}

/** @param {number} line Counted from 1. */
function selectLine(line) {
  const lines = editor.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  editor.focus({ preventScroll: true });
  editor.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
}

/** @param {() => unknown} start */
function startVisibly(start) {
  start();
  verdict.scrollIntoView({ block: "nearest" });
}

byId("check", HTMLButtonElement).onclick = () => startVisibly(check);
byId("simulate", HTMLButtonElement).onclick = () => startVisibly(simulate);
cancel.onclick = () => engine.cancel();
library.onchange = () => {
  editor.value = templates.get(library.value) ?? editor.value;
  closeTrace();
  forget("Edit the description to match your code, then press Check.");
};
editor.oninput = () => {
  library.value = "";
  closeTrace();
  forget("The description has changed; press Check.");
};
editor.addEventListener("keydown", (event) => {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) startVisibly(check);
});
