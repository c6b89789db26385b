// The description of a lock, its searches, and their verdict.

import { byId, counted, element, messageOf, showVerdict } from "./dom.js";
import { Cancelled, Engine, EngineError } from "./engine.js";
import { closeTrace, openTrace } from "./stepper.js";

/** @import { Finding, Outcome, Reply } from "./types.js" */

const OPENING = `# A goroutine renews the lock.
# After the work, the program
# cancels it and calls Unlock.
library = "go-redsync"
nodes = 3
ttl = "8s"
renew_every = "2s"
# faults = ["pause"]

[lifecycle]
renewer = ["extend"]
stop = ["cancel", "release"]
work_ends = "never"

[options]
tries = 32
`;
/** @type {[field: string, line: RegExp][]} What a remedy may name, and the line that this replaces. */
const FIXES = [
  ['stop = ["cancel", "join", "release"]', /^([ \t]*)stop\s*=\s*\[[^\]]*\]/m],
  ['work_ends = "at_expiry"', /^([ \t]*)work_ends\s*=.*/m],
  ["tries = 1", /^([ \t]*)(?:# )?tries\s*=.*/m],
];

const library = byId("library", HTMLSelectElement);
const editor = byId("description", HTMLTextAreaElement);
const cancel = byId("cancel", HTMLButtonElement);
const verdict = byId("verdict", HTMLElement);
const running = byId("running", HTMLElement);
const progress = byId("progress", HTMLProgressElement);
const progressText = byId("progress-text", HTMLElement);
const findings = byId("findings", HTMLElement);
const repaired = byId("repaired", HTMLElement);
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

/** Fills the menu of libraries. */
export async function listLibraries() {
  for (const [name, text] of await new Engine().ask("libraries", {})) {
    templates.set(name, text);
    library.append(element("option", { value: name }, name));
  }
}

/** Checks go-redsync #158. */
export function showOpening() {
  library.value = "158";
  editor.value = OPENING;
  return check();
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
  repaired.replaceChildren();
  findings.replaceChildren();
  cautions.replaceChildren();
  coverage.replaceChildren();
  showVerdict(verdict, "none", "Not checked.", reason);
}

/** @param {Finding} [toFix] The error that the last edit was meant to remove. */
function check(toFix) {
  const max_states = Number(limit.value);
  return search(undefined, async (description, onUpdate) => {
    const outcome = await engine.ask("check", { description, max_states }, onUpdate);
    const remains = outcome.findings.some(({ property }) => property === toFix?.property);
    if (toFix && !remains && !outcome.truncated) {
      repaired.textContent = `Fixed: ${toFix.sentence}.`;
    }
    return outcome;
  });
}

function simulate() {
  if (!firstSeed.reportValidity() || !seeds.reportValidity()) return;
  const from = firstSeed.valueAsNumber;
  const count = seeds.valueAsNumber;
  return search(count, (description, onUpdate) =>
    engine.ask("simulate", { description, from, to: from + count }, onUpdate),
  );
}

/**
 * Runs the checker or the simulator, and shows what it finds as soon as it does.
 * @param {number | undefined} seedCount Only for the simulator.
 * @param {(description: string, onUpdate: (reply: Reply) => void) => Promise<Outcome>} ask
 */
async function search(seedCount, ask) {
  forget("");
  closeTrace();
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
      openFinding(worst, description);
    }
  };
  try {
    const outcome = await ask(description, (reply) => {
      if (reply.partial) update(reply.partial);
      if (reply.partial?.status === "fails") {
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
  } catch (error) {
    if (own !== generation) return;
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
function conclusion({ status, lock, unchecked, findings }, seedCount) {
  const warnings = findings.filter(({ severity }) => severity === "warning").length;
  const limits = warnings > 0 ? `, with ${counted(warnings, "known limit")} of the library` : "";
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
        : [`Passes${limits}.`, lock];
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
  const listed = outcome.findings.filter(({ severity }) => severity !== "harmless");
  listed.forEach((finding, index) => {
    const item = existing.get(idOf(finding)) ?? findingItem(finding, description);
    const place = findings.children[index] ?? null;
    if (place !== item) findings.insertBefore(item, place);
  });

  cautions.replaceChildren(
    ...outcome.cautions.map(({ text }) => element("p", { className: "muted" }, `Warning: ${text}.`)),
  );

  const searches = outcome.searches.map(({ name, states, truncated }) => {
    return `Searched ${name}: ${counted(states, "state")}${truncated ? ", TRUNCATED" : ""}.`;
  });
  const harmless = outcome.findings.filter(({ severity }) => severity === "harmless");
  const lines = [
    ...searches,
    ...outcome.scope,
    ...harmless.map(({ sentence, property }) => `Harmless by itself: ${sentence} [${property}].`),
    ...(outcome.digest ? [`Digest of the runs: ${outcome.digest}.`] : []),
  ];
  coverage.replaceChildren(
    element("h2", {}, "What this covers"),
    element("ul", {}, ...lines.map((line) => element("li", {}, line))),
  );
}

/** @param {Finding} finding */
function idOf({ property }) {
  return `finding-${property.replaceAll(" ", "-")}`;
}

/**
 * @param {Finding} finding
 * @param {string} description
 */
function findingItem(finding, description) {
  const { severity, sentence, property, remedy, trace } = finding;
  const isError = severity === "error";
  const fix = FIXES.find(([field]) => remedy.includes(field));
  const fixed = fix ? description.replace(fix[1], `$1${fix[0]}`) : description;
  const canFix = isError && fixed !== description;
  const applyFix = () => {
    editor.value = fixed;
    library.value = "";
    verdict.focus();
    check(finding);
  };
  const showTrace = async () => {
    await openFinding(finding, description);
    byId("step", HTMLInputElement).focus();
  };
  const text = element(
    "div",
    {},
    element(
      "p",
      {},
      element("strong", { className: "severity" }, `${severity}: `),
      `${sentence} `,
      element("span", { className: "muted" }, `[${property}]`),
    ),
    element("p", { className: "remedy" }, `→ ${remedy}`),
    !trace && element("p", { className: "muted" }, "Its trace lies beyond the limit of states."),
  );
  const actions = element(
    "div",
    { className: "row" },
    canFix && element("button", { className: "primary", onclick: applyFix }, "Apply the fix"),
    trace !== null && element("button", { onclick: showTrace }, "Show trace"),
  );
  return element("li", { id: idOf(finding), className: severity }, text, actions);
}

/**
 * @param {Finding} finding
 * @param {string} description
 */
async function openFinding({ trace, property }, description) {
  if (!trace) return;
  try {
    await openTrace(trace, { title: `Counterexample to “${property}”`, description });
  } catch (error) {
    if (error instanceof Cancelled) return;
    const text = `The trace of “${property}” cannot be shown: ${messageOf(error)}`;
    findings.append(element("li", { className: "warning" }, text));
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
