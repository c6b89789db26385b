// Starts the page, on a shared trace or else on go-redsync #158.

import { byId, messageOf } from "./dom.js";
import { Cancelled } from "./engine.js";
import { decode } from "./link.js";
import { listLibraries, showOpening, showUnchecked } from "./lock.js";
import "./logs.js";
import { openTrace } from "./stepper.js";

const problem = byId("problem", HTMLElement);

/** @param {"lock" | "log"} wanted */
function showPanel(wanted) {
  for (const name of ["lock", "log"]) {
    byId(`${name}-panel`, HTMLElement).hidden = name !== wanted;
    byId(`${name}-tab`, HTMLElement).setAttribute("aria-pressed", String(name === wanted));
  }
}

async function openLocation() {
  problem.textContent = "";
  showPanel("lock");
  if (!location.hash) return showOpening();
  try {
    const { description, trace, step } = await decode(location.hash);
    // Anybody can pair any trace with any description.
    showUnchecked(description, "This trace and description come from a link; press Check.");
    await openTrace(trace, { title: "Shared trace", description, step });
  } catch (error) {
    if (error instanceof Cancelled) return;
    problem.textContent = `This link cannot be opened: ${messageOf(error)}. Below is the example instead.`;
    await showOpening();
  }
}

byId("lock-tab", HTMLButtonElement).onclick = () => showPanel("lock");
byId("log-tab", HTMLButtonElement).onclick = () => showPanel("log");
window.onhashchange = openLocation;
// The first picture must not wait for the download of the engine.
openLocation()
  .then(listLibraries)
  .catch((error) => {
    problem.textContent = `The playground cannot run: ${messageOf(error)}.`;
  });
