// The findings of the description in the editor: their list, what the search covers, and the heading of the trace.

import { byId, capitalised, counted, element, messageOf } from "./dom.js";
import { Cancelled } from "./engine.js";
import { describeFailure } from "./failure.js";
import { closeTrace, onTraceShown, openTrace } from "./stepper.js";

/** @import { Finding, Outcome, View } from "./types.js" */

export const FINDING_TITLE = "How it happens";

const list = byId("findings", HTMLElement);
const cautions = byId("cautions", HTMLElement);
const coverage = byId("coverage", HTMLElement);
const lead = byId("lead", HTMLElement);

/** @type {(finding: Finding, className: string) => HTMLElement | null} */
let fixButton = () => null;
/** @type {Finding[]} All that the search has found so far, also the harmless ones. */
let findings = [];
/** Whether the search has ended with a verdict. */
let isComplete = false;
/** @type {Map<string, HTMLElement>} The item of each listed finding, by the finding's JSON. */
let items = new Map();
/** @type {View | undefined} The trace that was shown last. */
let view;
/** What the heading of the trace was made from, as JSON. */
let leadKey = "";

/**
 * Sets the function that makes the button "Apply the fix" for a finding.
 * @param {typeof fixButton} makeButton
 */
export function offerFixes(makeButton) {
  fixButton = makeButton;
}

export function shownFindings() {
  return findings;
}

export function clearFindings() {
  findings = [];
  isComplete = false;
  items = new Map();
  view = undefined;
  leadKey = "";
  for (const part of [list, cautions, coverage, lead]) part.replaceChildren();
}

/**
 * @param {Outcome} outcome
 * @param {boolean} isFinal Whether the search has ended.
 */
export function showFindings(outcome, isFinal) {
  findings = outcome.findings;
  isComplete = isFinal && !outcome.truncated;
  showList();
  showLead();

  const risks = outcome.cautions.map(({ text }) => element("li", {}, `${capitalised(text)}.`));
  cautions.replaceChildren(
    ...(risks.length > 0 ? [element("h2", {}, "Outside this check"), element("ul", {}, ...risks)] : []),
  );

  const searches = outcome.searches.map(({ name, states, truncated }) => {
    return `Searched ${name}: ${counted(states, "state")}${truncated ? ", TRUNCATED" : ""}.`;
  });
  const harmless = findings.filter(({ severity }) => severity === "harmless");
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
 * Shows the steps of a finding.
 * @param {Finding} finding
 */
export async function openFinding({ trace, failure }) {
  if (!trace) return closeTrace();
  try {
    await openTrace(trace, FINDING_TITLE);
  } catch (error) {
    if (error instanceof Cancelled) return;
    closeTrace();
    list.append(element("li", {}, `The steps of ${failure} cannot be shown: ${messageOf(error)}`));
  }
}

/** An unchanged finding keeps its node, and so the focus. A later search can turn an error into a warning. */
function showList() {
  const listed = findings.filter(({ severity }) => severity !== "harmless");
  const before = items;
  items = new Map();
  for (const finding of listed) {
    const key = JSON.stringify(finding);
    items.set(key, before.get(key) ?? findingItem(finding));
  }
  for (const [key, item] of before) {
    if (!items.has(key)) item.remove();
  }
  [...items.values()].forEach((item, index) => {
    const place = list.children[index] ?? null;
    if (place !== item) list.insertBefore(item, place);
  });
}

/** @param {Finding} finding */
function findingItem(finding) {
  const show = async () => {
    await openFinding(finding);
    byId("trace", HTMLElement).scrollIntoView();
    byId("step", HTMLInputElement).focus({ preventScroll: true });
  };
  const actions = element(
    "div",
    { className: "row" },
    fixButton(finding, ""),
    finding.trace === null
      ? element("p", { className: "muted" }, "Its steps lie beyond the limit of states.")
      : element("button", { onclick: show }, "Show the steps"),
  );
  return element("li", {}, describeFailure(finding.severity, finding), actions);
}

/** Names the failure of the trace above it. An unchanged heading keeps its nodes, and so the focus. */
function showLead() {
  const failure = view?.failure;
  const own = findings.find(({ trace }) => trace === view?.text);
  // A trace has no severity of its own: the description decides whether a failure is an error. So the steps of a
  // link or of the visitor take the severity that the search gives to the same failure.
  const severity = findings.find((finding) => finding.failure === failure?.failure)?.severity;
  const isForeign = severity === undefined && isComplete;

  const key = JSON.stringify(own ?? [failure, severity, isForeign]);
  if (key === leadKey) return;
  leadKey = key;
  if (own) {
    lead.replaceChildren(describeFailure(own.severity, own), fixButton(own, "primary") ?? "");
  } else if (failure) {
    const note = "The search of this description has not found this. These steps may have other settings or faults.";
    lead.replaceChildren(describeFailure(severity ?? "failure", failure, isForeign ? note : undefined));
  } else {
    lead.replaceChildren();
  }
}

onTraceShown((shown) => {
  view = shown;
  showLead();
});
