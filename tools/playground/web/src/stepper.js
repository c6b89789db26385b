// Steps through a trace on its diagram, and continues it with other steps.

import { byId, element, messageOf, pointAt } from "./dom.js";
import { Cancelled, Engine } from "./engine.js";
import { hideLink } from "./share.js";

/** @import { Choice, View } from "./types.js" */
/** @typedef {{title: string, view: View, step: number}} Shown */

const section = byId("trace", HTMLElement);
const legend = byId("legend", HTMLElement);
const heading = byId("trace-title", HTMLElement);
const slider = byId("step", HTMLInputElement);
const current = byId("current", HTMLElement);
const state = byId("state", HTMLElement);
const viewport = byId("viewport", HTMLElement);
const sheet = byId("sheet", HTMLElement);
const diagram = byId("diagram", HTMLImageElement);
const cursor = byId("cursor", HTMLElement);
const branch = byId("branch", HTMLDetailsElement);
const choiceList = byId("choices", HTMLElement);
const undo = byId("undo", HTMLButtonElement);
const message = byId("trace-message", HTMLElement);

const viewer = new Engine();
const chooser = new Engine();

/** @type {Shown | undefined} */
let shown;
/** @type {Shown[]} What was shown before each branch. */
let earlier = [];
/** @type {(view: View) => void} */
let announceTrace = () => {};

/**
 * Sets the function that is told of each trace that is shown.
 * @param {(view: View) => void} listener
 */
export function onTraceShown(listener) {
  announceTrace = listener;
}

/** The trace that is shown and its current step, as a link has them. */
export function shownSteps() {
  return shown && { trace: shown.view.bare, step: shown.step };
}

/**
 * Replays a trace and shows it.
 * @param {string} trace
 * @param {string} title
 * @param {number} [step] By default, the last.
 */
export async function openTrace(trace, title, step) {
  showTrace(await viewer.ask("view", { trace }), title, step);
}

/**
 * @param {View} view
 * @param {string} title
 * @param {number} [step]
 */
export function showTrace(view, title, step = view.steps.length) {
  earlier = [];
  show({ title, view, step });
  // On a narrow screen, the lanes matter more than the margin with the numbers of steps.
  viewport.scrollLeft = viewport.clientWidth < 600 ? 95 : 0;
}

/** Hides the trace. */
export function closeTrace() {
  viewer.cancel();
  chooser.cancel();
  shown = undefined;
  section.hidden = true;
  hideLink();
}

/** @param {Shown} next */
function show(next) {
  shown = next;
  const { view } = next;
  section.hidden = false;
  announceTrace(view);
  heading.textContent = next.title;
  undo.hidden = earlier.length === 0;
  slider.max = String(view.steps.length);
  pointAt(diagram, view.svg, "image/svg+xml");
  diagram.alt = `The steps of the clients and servers. ${view.failure?.sentence ?? ""}`;
  legend.replaceChildren(
    ...view.legend.map(([svg, meaning]) => {
      const src = `data:image/svg+xml,${encodeURIComponent(svg)}`;
      return element("li", {}, element("img", { src, alt: "" }), meaning);
    }),
  );
  sheet.style.setProperty("--width", String(view.size[0]));
  sheet.style.setProperty("--height", String(view.size[1]));
  pointAt(byId("save-trace", HTMLAnchorElement), view.text, "text/plain");
  pointAt(byId("save-diagram", HTMLAnchorElement), view.picture, "image/svg+xml");
  byId("trace-text", HTMLElement).textContent = view.text;
  goTo(next.step);
}

/** @param {number} wanted The number of steps taken. */
function goTo(wanted) {
  if (!shown) return;
  const { steps, size, failure } = shown.view;
  shown.step = Math.max(0, Math.min(steps.length, wanted));
  const step = steps[shown.step - 1];
  const position = `Step ${shown.step} of ${steps.length}`;
  const note = step?.note ?? "nothing has happened yet";
  slider.value = String(shown.step);
  slider.setAttribute("aria-valuetext", position);
  const failures = step?.failures ?? [];
  const isExplainedAbove = failures.some(([id]) => id === failure?.failure);
  const words = failures.map(([id, sentence]) => `${sentence} [${id}]`).join(" ");
  current.replaceChildren(
    element("strong", {}, `${position}: `),
    `${note}. `,
    element("span", { className: "violation" }, isExplainedAbove ? "This is the failure." : words),
  );
  state.textContent = step ? describeState(step.state) : "";
  hideLink();
  message.textContent = "";

  const start = steps[0]?.row[0] ?? size[1];
  const [top, bottom] = step?.row ?? [start, start];
  sheet.style.setProperty("--top", String(top));
  sheet.style.setProperty("--bottom", String(bottom));
  sheet.classList.toggle("at-end", shown.step === steps.length);
  // Not scrollIntoView, which would also move the page and the buttons on it.
  const isVisible =
    cursor.offsetTop >= viewport.scrollTop &&
    cursor.offsetTop + cursor.offsetHeight <= viewport.scrollTop + viewport.clientHeight;
  if (!isVisible) viewport.scrollTop = cursor.offsetTop - viewport.clientHeight / 2;
  listChoices();
}

/** @param {string} state The value of each node, a bar, and the clients that believe. */
function describeState(state) {
  const [values = "", believers = ""] = state.split("|").map((part) => part.trim());
  const nodes = values.split(" ").map((value, node) => {
    const stored = value === "-" ? "has no key" : value === "down" ? "is down" : `stores ${value}`;
    return `n${node} ${stored}`;
  });
  const holders = believers.match(/c\d+/g)?.join(" and ") ?? "nobody";
  return `Now ${nodes.join(", ")}. Believed to hold the lock: ${holders}.`;
}

/** @param {unknown} error */
function report(error) {
  if (!(error instanceof Cancelled)) message.textContent = `That did not work: ${messageOf(error)}`;
}

function listChoices() {
  chooser.cancel();
  choiceList.replaceChildren();
  if (!shown || !branch.open) return;
  chooser.ask("choices", { trace: shown.view.bare, after: shown.step }).then((choices) => {
    const steps = choices.filter((choice) => !choice.is_fault);
    const faults = choices.filter((choice) => choice.is_fault);
    choiceList.replaceChildren(choiceGroup("Steps", steps), choiceGroup("Faults", faults));
  }, report);
}

/**
 * @param {string} name
 * @param {Choice[]} choices
 */
function choiceGroup(name, choices) {
  const buttons = choices.map((choice) =>
    element(
      "button",
      { type: "button", value: choice.step, onclick: () => take(choice).catch(report) },
      element("code", {}, choice.step),
      choice.note,
      choice.is_next && element("em", {}, " (as in this trace)"),
    ),
  );
  const none = buttons.length === 0 && element("p", { className: "muted" }, "None is possible.");
  return element("fieldset", {}, element("legend", {}, name), none, ...buttons);
}

/** @param {Choice} choice */
async function take(choice) {
  if (!shown) return;
  // The button is about to go, and the keyboard must not lose its place.
  choiceList.focus({ preventScroll: true });
  if (choice.is_next) return goTo(shown.step + 1);
  const before = { ...shown };
  const view = await viewer.ask("view", { trace: choice.trace });
  earlier.push(before);
  show({ title: "Your own trace", view, step: view.steps.length });
}

/** @param {number} by */
const move = (by) => goTo((shown?.step ?? 0) + by);

byId("first", HTMLButtonElement).onclick = () => move(-Infinity);
byId("back", HTMLButtonElement).onclick = () => move(-1);
byId("next", HTMLButtonElement).onclick = () => move(1);
byId("last", HTMLButtonElement).onclick = () => move(Infinity);
slider.oninput = () => goTo(slider.valueAsNumber);
branch.ontoggle = listChoices;
undo.onclick = () => {
  const before = earlier.pop();
  if (before) show(before);
  if (undo.hidden) slider.focus();
};
sheet.addEventListener("click", (event) => {
  if (!shown) return;
  const { top, height } = sheet.getBoundingClientRect();
  const y = ((event.clientY - top) / height) * shown.view.size[1];
  const index = shown.view.steps.findIndex(({ row }) => row[0] <= y && y < row[1]);
  if (index >= 0) goTo(index + 1);
});
