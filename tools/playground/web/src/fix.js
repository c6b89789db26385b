// "Apply the fix": the edit that a remedy names, and what came of it.

import { editor } from "./description.js";
import { byId, counted, element } from "./dom.js";

/** @import { Finding, Fix, Outcome } from "./types.js" */

/** @type {[field: string, line: RegExp][]} What a remedy may name, and the line that this replaces. */
const EDITS = [
  ['stop = ["cancel", "join", "release"]', /^([ \t]*)stop\s*=\s*\[[^\]]*\]/m],
  ['work_ends = "at_expiry"', /^([ \t]*)work_ends\s*=.*/m],
  ["tries = 1", /^([ \t]*)(?:# )?tries\s*=.*/m],
];

const repaired = byId("repaired", HTMLElement);

/**
 * The edit of `description` that the remedy of an error names, if there is one.
 * @param {Finding} finding
 * @param {string} description
 * @returns {Fix | undefined}
 */
export function fixFor(finding, description) {
  const edit = EDITS.find(([field]) => finding.remedy.includes(field));
  const match = edit?.[1].exec(description);
  if (finding.severity !== "error" || !edit || !match) return undefined;
  const [added, pattern] = edit;
  const after = description.replace(pattern, `$1${added}`);
  if (after === description) return undefined;
  const line = description.slice(0, match.index).split("\n").length;
  return { finding, after, line, removed: match[0].trim(), added };
}

/**
 * Marks the changed line in the editor, and shows it with `headline` and `rest`.
 * @param {Fix} fix
 * @param {string} headline
 * @param {string} rest
 */
export function showFix({ line, removed, added }, headline, rest) {
  editor.mark(line, "changed");
  repaired.replaceChildren(
    element("p", {}, element("strong", {}, headline), " ", rest),
    element(
      "p",
      { className: "change" },
      element("span", { className: "muted" }, `Line ${line}:`),
      element("del", {}, removed),
      element("ins", {}, added),
    ),
  );
}

/** Removes what {@link showFix} shows. */
export function hideFix() {
  editor.unmark();
  repaired.replaceChildren();
}

/**
 * Whether the check after a fix proves that its failure is gone.
 * @param {Fix} fix
 * @param {Outcome} outcome
 */
export function isFixed({ finding }, { findings, truncated, unchecked }) {
  const remains = findings.some(({ failure }) => failure === finding.failure);
  return !remains && !truncated && unchecked.length === 0;
}

/**
 * What is left to do after a fix that has left errors.
 * @param {Outcome} outcome
 * @param {Finding[]} earlier The findings before the fix.
 * @returns {[headline: string, detail: string]}
 */
export function whatRemains({ findings }, earlier) {
  const errors = findings.filter(({ severity }) => severity === "error");
  const causes = new Set(errors.map(({ failure, cause }) => cause?.[0] ?? failure)).size;
  const areOld = errors.every((error) => earlier.some(({ failure }) => failure === error.failure));
  const [remain, were] = causes === 1 ? ["remains", "It was"] : ["remain", "They were"];
  return [
    `One problem is fixed, and ${counted(causes, "other")} ${remain}.`,
    `${areOld ? `${were} there before. ` : ""}The next is below.`,
  ];
}
