// A failure in the words and the order of all pages: identifier, sentence, remedy.

import { element } from "./dom.js";

/** @import { Failure } from "./types.js" */

/** The failures that mean a defect in Leasehold itself. The manual explains them on a page of their own. */
const OWN_DEFECTS = [
  "contract_broken",
  "false_release_report",
  "loss_reported_late",
  "model_too_small",
  "release_not_sent",
  "restart_not_guarded",
  "slow_acquisition",
  "slow_release",
  "write_after_hand_over",
];

/** @param {string} id */
export function linkTo(id) {
  const page = OWN_DEFECTS.includes(id) ? "internals/defects.html" : "causes.html";
  return element("a", { href: `../${page}#${id}` }, element("code", {}, id));
}

/**
 * @param {string} severity
 * @param {Failure} failure
 * @param {string} [extent] A remark below the sentence, such as how often it happened.
 */
export function describeFailure(severity, { failure, sentence, cause, remedy }, extent) {
  // Backticks enclose code.
  const parts = remedy.split("`").map((part, index) => (index % 2 ? element("code", {}, part) : part));
  return element(
    "div",
    { className: `failure ${severity}` },
    element("p", { className: "severity" }, `${severity} · `, linkTo(failure)),
    element("h2", {}, sentence),
    extent !== undefined && element("p", { className: "extent" }, extent),
    !!cause && element("p", {}, element("strong", {}, "Cause. "), `${cause[1]} `, linkTo(cause[0])),
    element("p", {}, element("strong", {}, "What to change. "), ...parts),
  );
}
