// The page's side of the workers that run the WebAssembly engine.

import { messageOf } from "./dom.js";

/** @import { Reply, Requests, Results } from "./types.js" */

/** A request was cancelled, or replaced by a newer one. */
export class Cancelled extends Error {}

/** A request has no result. */
export class EngineError extends Error {
  /** @param {{message: string, line: number | null}} error */
  constructor({ message, line }) {
    super(line === null ? message : `line ${line}: ${message}`);
    this.line = line;
  }
}

/** The engine could not be downloaded. The next request tries again. */
export class DownloadFailed extends Error {}

/** @type {Promise<WebAssembly.Module> | undefined} */
let compiled;
/** @type {() => void} */
let reportAnswer;
/** @type {Promise<void>} Is resolved by the first message of a worker, which shows that all its files have loaded. */
export const firstAnswer = new Promise((resolve) => (reportAnswer = resolve));

async function compile() {
  try {
    const response = await fetch(new URL("leasehold-playground.wasm", import.meta.url));
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    // Unlike compileStreaming, this works whichever content type the server sends.
    return await WebAssembly.compile(await response.arrayBuffer());
  } catch (cause) {
    compiled = undefined;
    throw new DownloadFailed(`the engine could not be loaded (${messageOf(cause)})`, { cause });
  }
}

/** A worker that runs one request at a time. */
export class Engine {
  /** @type {Worker | undefined} */
  #worker;
  /** @type {((error: Error) => void) | undefined} Fails the running request. */
  #fail;

  /**
   * Cancels the running request, if any, and runs this one.
   * @template {keyof Requests} Kind
   * @param {Kind} kind
   * @param {Requests[Kind]} body
   * @param {(reply: Reply) => void} [onUpdate] Gets progress and partial outcomes.
   * @returns {Promise<Results[Kind]>}
   */
  ask(kind, body, onUpdate) {
    this.cancel();
    this.#worker ??= new Worker(new URL("worker.js", import.meta.url), { type: "module" });
    const worker = this.#worker;
    return new Promise((resolve, reject) => {
      /** @param {Error} error */
      const fail = (error) => {
        if (this.#fail !== fail) return;
        // A search never returns to its event loop, so no message could stop it.
        worker.terminate();
        this.#worker = this.#fail = undefined;
        reject(error);
      };
      this.#fail = fail;
      /** @type {Reply | undefined} */
      let last;
      worker.onerror = () => fail(new DownloadFailed("the engine could not be started"));
      worker.onmessage = (/** @type {MessageEvent<Reply | null>} */ { data }) => {
        reportAnswer();
        if (this.#fail !== fail) return;
        if (data?.progress || data?.partial) return onUpdate?.(data);
        if (data) return void (last = data);
        this.#fail = undefined;
        if (!last) reject(new Error("the engine ended without a result"));
        else if (last.error) reject(new EngineError(last.error));
        else resolve(Object.values(last)[0]);
      };
      const request = JSON.stringify({ [kind]: body }, wellFormed);
      compiled ??= compile();
      compiled.then((module) => worker.postMessage({ module, request })).catch(fail);
    });
  }

  /** Stops the running request, if any. Its promise is rejected with {@link Cancelled}. */
  cancel() {
    this.#fail?.(new Cancelled());
  }
}

/**
 * Replaces halves of surrogate pairs, which Rust's strings cannot hold.
 * @param {string} _key
 * @param {unknown} value
 */
function wellFormed(_key, value) {
  return typeof value === "string" ? value.replace(/\p{Surrogate}/gu, "\ufffd") : value;
}
