// Prints the engine's result for the lock that the page opens on, so that the page can show it before
// the engine has loaded: node precompute.js ENGINE.wasm > opening.json

import { readFile } from "node:fs/promises";
import { OPENING } from "./src/opening.js";
import { run } from "./src/wasi.js";

/** @import { Opening, Reply, Requests, Results } from "./src/types.js" */

const engine = await WebAssembly.compile(await readFile(process.argv[2] ?? ""));

/**
 * @template {keyof Requests} Kind
 * @param {Kind} kind
 * @param {Requests[Kind]} body
 * @returns {Promise<Results[Kind]>}
 */
async function ask(kind, body) {
  /** @type {Reply} */
  let last = { error: { message: "the engine ended without a result", line: null } };
  await run(engine, JSON.stringify({ [kind]: body }), (line) => (last = JSON.parse(line)));
  if (last.error) throw new Error(last.error.message);
  return /** @type {Results[Kind]} */ (Object.values(last)[0]);
}

const outcome = await ask("check", { description: OPENING, max_states: 1_000_000 });
const trace = outcome.findings[0]?.trace;
if (!trace) throw new Error("the lock that the page opens on has no failure to show");
/** @type {Opening} */
const opening = { description: OPENING, outcome, view: await ask("view", { trace }) };
console.log(JSON.stringify(opening));
