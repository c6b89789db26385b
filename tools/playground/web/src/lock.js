// Searches the description in the editor, and shows the verdict.

import { drafts, editor, onChange } from "./description.js";
import { byId, capitalised, counted, element, messageOf, showVerdict } from "./dom.js";
import { Cancelled, DownloadFailed, Engine, EngineError } from "./engine.js";
import { clearFindings, FINDING_TITLE, offerFixes, openFinding, showFindings, shownFindings } from "./findings.js";
import { fixFor, hideFix, isFixed, showFix, whatRemains } from "./fix.js";
import { share } from "./share.js";
import { closeTrace, shownSteps, showTrace } from "./stepper.js";

/** @import { Finding, Fix, Opening, Outcome, Reply, Search } from "./types.js" */

const cancel = byId("cancel", HTMLButtonElement);
const verdict = byId("verdict", HTMLElement);
const running = byId("running", HTMLElement);
const progress = byId("progress", HTMLProgressElement);
const progressText = byId("progress-text", HTMLElement);
const limit = byId("limit", HTMLSelectElement);
const seeds = byId("seeds", HTMLInputElement);
const firstSeed = byId("first-seed", HTMLInputElement);

const engine = new Engine();
/** Counts searches and edits, so that a search can tell that it is outdated. */
let generation = 0;
/** @type {Search | undefined} The search whose progress or verdict is shown. */
let shownSearch;

/** Shows the result that the build has computed for go-redsync #158, or else checks the description. */
export async function showOpening() {
  forget();
  showVerdict(verdict, "running", "Loading…", "");
  const own = generation;
  /** @type {Opening | undefined} */
  const opening = await fetch(new URL("opening.json", import.meta.url))
    .then((response) => response.json())
    .catch(() => undefined);
  if (own !== generation) return;
  if (opening?.description !== editor.text) return void check();
  const { outcome, view } = opening;
  const origin = "This result was computed when the page was built; Check repeats it.";
  showFindings({ ...outcome, scope: [...outcome.scope, origin] }, true);
  showVerdict(verdict, outcome.status, ...conclusion(outcome, undefined));
  showTrace(view, FINDING_TITLE);
}

/**
 * Runs the search of a link, within the limits that the page offers.
 * @param {Search | undefined} shared
 * @param {boolean} hasTrace Whether the link has steps, which those of a finding must not replace.
 */
export function repeatSearch(shared, hasTrace) {
  if (shared?.kind === "simulate") {
    firstSeed.valueAsNumber = shared.firstSeed;
    seeds.valueAsNumber = shared.seeds;
    simulate({ hasTrace });
    return;
  }
  const offered = [...limit.options].find(({ value }) => Number(value) === shared?.maxStates);
  if (offered) offered.selected = true;
  check({ hasTrace });
}

/** Ends the search and removes all its results, which must never stand beside another description. */
function forget() {
  generation += 1;
  shownSearch = undefined;
  engine.cancel();
  running.hidden = true;
  hideFix();
  closeTrace();
  clearFindings();
  showVerdict(verdict, "none", "Not checked.", "Edit the description to match your code, then press Check.");
}

/**
 * @typedef {object} Occasion What has led to a search.
 * @property {Fix} [fix] The edit that was applied before it.
 * @property {Finding[]} [earlier] The findings before that edit.
 * @property {boolean} [hasTrace] Whether the caller shows a trace of its own.
 */

/** @param {Occasion} [occasion] */
function check(occasion = {}) {
  return search({ kind: "check", maxStates: Number(limit.value) }, occasion);
}

/** @param {Occasion} [occasion] */
function simulate(occasion = {}) {
  if (!firstSeed.reportValidity() || !seeds.reportValidity()) return;
  return search({ kind: "simulate", firstSeed: firstSeed.valueAsNumber, seeds: seeds.valueAsNumber }, occasion);
}

/** @param {Fix} fix */
function applyFix(fix) {
  const earlier = shownFindings();
  drafts.replace(fix.after, "visitor");
  verdict.focus();
  check({ fix, earlier });
}

/**
 * @param {Search} settings
 * @param {(reply: Reply) => void} onUpdate
 */
function ask(settings, onUpdate) {
  const description = editor.text;
  if (settings.kind === "check") {
    return engine.ask("check", { description, max_states: settings.maxStates }, onUpdate);
  }
  const from = settings.firstSeed;
  return engine.ask("simulate", { description, from, to: from + settings.seeds }, onUpdate);
}

/**
 * Runs the checker or the simulator, and shows what it finds as soon as it does.
 * @param {Search} settings
 * @param {Occasion} occasion
 */
async function search(settings, { fix, earlier = [], hasTrace = false }) {
  forget();
  shownSearch = settings;
  if (fix) showFix(fix, "One line is changed.", "The check will tell whether that helps.");
  const own = generation;
  const seedCount = settings.kind === "simulate" ? settings.seeds : undefined;
  showVerdict(verdict, "running", seedCount ? "Simulating…" : "Checking…", "No verdict yet.");
  running.hidden = false;
  progress.removeAttribute("value");
  progressText.textContent = "Starting";

  /** @type {Outcome | undefined} */
  let known;
  /** @type {(outcome: Outcome, isFinal: boolean) => void} */
  const update = (outcome, isFinal) => {
    known = outcome;
    showFindings(outcome, isFinal);
    const worst = outcome.findings[0];
    if (worst?.severity === "error" && !hasTrace) {
      hasTrace = true;
      openFinding(worst);
    }
  };
  try {
    const outcome = await ask(settings, (reply) => {
      // After a fix, other failures wait until it is known what the fix has done.
      if (reply.partial && fix) known = reply.partial;
      else if (reply.partial) update(reply.partial, false);
      if (reply.partial?.status === "fails" && !fix) {
        showVerdict(verdict, "running-fails", "Fails.", reply.partial.lock);
      }
      if (!reply.progress) return;
      const { task, count } = reply.progress;
      if (seedCount) progress.value = count / seedCount;
      const done = counted(count, seedCount ? "seed" : "state");
      progressText.textContent = task === "seeds" ? done : `${done}: ${task}`;
    });
    update(outcome, true);
    showVerdict(verdict, outcome.status, ...conclusion(outcome, seedCount));
    if (fix) concludeFix(fix, outcome, earlier);
  } catch (error) {
    if (own !== generation) return;
    if (known) update(known, false);
    if (fix) showFix(fix, "One line is changed.", "Whether that helps is not known.");
    const reason = error instanceof Cancelled ? "The search was cancelled" : messageOf(error);
    if (known?.status === "fails") {
      showVerdict(verdict, "fails", "Fails.", `${reason}, so more violations may be missing.`);
    } else if (error instanceof Cancelled) {
      showVerdict(verdict, "incomplete", "No verdict.", `${reason}, so violations may be missing.`);
    } else if (error instanceof DownloadFailed) {
      const button = seedCount ? "Simulate" : "Check";
      showVerdict(verdict, "error", "No verdict.", `${capitalised(reason)}. Press ${button} to try again.`);
    } else {
      showVerdict(verdict, "error", "No verdict.", reason);
    }
    if (error instanceof EngineError && error.line !== null) editor.showError(error.line);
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
    case "partly_checked":
      return [`Partly checked${limits}.`, `No error was found, but see the warnings below. ${lock}`];
    case "passes":
      return seedCount
        ? [
            `No failure in ${counted(seedCount, "seed")}${limits}.`,
            `Seeds are samples; Check tries every order of events. ${lock}`,
          ]
        : [`Passes${limits}.`, lock];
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
 * @param {Finding} finding
 * @param {string} className
 */
function fixButton(finding, className) {
  const fix = fixFor(finding, editor.text);
  return fix ? element("button", { className, onclick: () => applyFix(fix) }, "Apply the fix") : null;
}

/** @param {() => unknown} start */
function startVisibly(start) {
  start();
  verdict.scrollIntoView({ block: "nearest" });
}

byId("check", HTMLButtonElement).onclick = () => startVisibly(check);
byId("simulate", HTMLButtonElement).onclick = () => startVisibly(simulate);
cancel.onclick = () => engine.cancel();
byId("share", HTMLButtonElement).onclick = () => share({ search: shownSearch, ...shownSteps() });
byId("description", HTMLElement).addEventListener("keydown", (event) => {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) startVisibly(check);
});
offerFixes(fixButton);
onChange(forget);
forget();
