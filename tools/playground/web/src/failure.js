// A failure in the words and the order of all pages: identifier, sentence, remedy.

import { element } from "./dom.js";

/** @import { Failure } from "./types.js" */

/** @param {string} id */
function linkTo(id) {
  return element("a", { href: `../causes.html#${id}` }, element("code", {}, id));
}

/**
 * @param {string} severity
 * @param {Failure} failure
 * @param {string} [extent] How often it happened.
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
