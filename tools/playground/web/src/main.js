// Starts the page: on a shared link, on the text that this tab has kept, or else on go-redsync #158.

import { drafts, editor, listLibraries, onChange } from "./description.js";
import { byId, messageOf } from "./dom.js";
import { Cancelled, DownloadFailed, firstAnswer } from "./engine.js";
import { decode } from "./link.js";
import { repeatSearch, showOpening } from "./lock.js";
import "./logs.js";
import { OPENING } from "./opening.js";
import { openTrace } from "./stepper.js";

const problem = byId("problem", HTMLElement);
const engineProblem = byId("engine-problem", HTMLElement);

/** @type {string | undefined} The fragment of the link whose description is in the editor. */
let openedLink;

/** @param {"lock" | "log"} wanted */
function showPanel(wanted) {
  for (const name of ["lock", "log"]) {
    byId(`${name}-panel`, HTMLElement).hidden = name !== wanted;
    byId(`${name}-tab`, HTMLElement).setAttribute("aria-pressed", String(name === wanted));
  }
  // A reload returns to this panel.
  history.replaceState({ panel: wanted }, "");
}

/** Opens the link in the address bar. If it is broken, the editor keeps its text. */
async function openLink() {
  const fragment = location.hash;
  openedLink = undefined;
  problem.textContent = "";
  let shared;
  try {
    shared = await decode(fragment);
  } catch (error) {
    if (fragment !== location.hash) return;
    problem.textContent = `This link cannot be opened: ${messageOf(error)}.`;
    return;
  }
  if (fragment !== location.hash) return;
  const { description, search, trace, step } = shared;
  drafts.replace(description, "link");
  openedLink = fragment;
  // Anybody can write a link, so it has no verdict. The page computes one.
  repeatSearch(search, trace !== undefined);
  try {
    if (trace !== undefined) await openTrace(trace, "Shared trace", step);
  } catch (error) {
    if (error instanceof Cancelled || error instanceof DownloadFailed) return;
    problem.textContent = `The steps of this link cannot be shown: ${messageOf(error)}.`;
  }
}

/** Takes the link out of the address bar, where a reload or a bookmark would bring back its text. */
function dropLink() {
  problem.textContent = "";
  if (openedLink !== location.hash) return;
  openedLink = undefined;
  history.replaceState(history.state, "", location.pathname + location.search);
}

/** Fills the menu of libraries. That downloads the engine, so a failure concerns the whole page. */
async function loadEngine() {
  engineProblem.hidden = true;
  try {
    await listLibraries();
  } catch (error) {
    byId("engine-message", HTMLElement).textContent = `The playground cannot run: ${messageOf(error)}.`;
    engineProblem.hidden = false;
  }
}

async function start() {
  showPanel(history.state?.panel ?? "lock");
  if (location.hash) await openLink();
  if (!openedLink && editor.text === OPENING) await showOpening();
  // The first picture must not wait for the download of the engine.
  await loadEngine();
  // Check and Diagnose also try the download again.
  await firstAnswer;
  if (!engineProblem.hidden) await loadEngine();
}

byId("lock-tab", HTMLButtonElement).onclick = () => showPanel("lock");
byId("log-tab", HTMLButtonElement).onclick = () => showPanel("log");
byId("retry", HTMLButtonElement).onclick = () => {
  loadEngine();
  if (openedLink) openLink();
};
window.onhashchange = async () => {
  showPanel("lock");
  if (location.hash) return openLink();
  openedLink = undefined;
  problem.textContent = "";
  drafts.leaveLink();
  if (editor.text === OPENING) await showOpening();
};
onChange(dropLink);
start();
