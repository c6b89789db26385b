// Runs requests off the page's thread. Each ends with the message `null`.

import { run } from "./wasi.js";

/** @param {MessageEvent<{module: WebAssembly.Module, request: string}>} event */
self.onmessage = async ({ data: { module, request } }) => {
  try {
    await run(module, request, (line) => self.postMessage(JSON.parse(line)));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    const message = /memory/i.test(reason)
      ? "the browser ran out of memory; choose a lower limit, or use the program leasehold"
      : `the engine failed: ${reason}`;
    self.postMessage({ error: { message, line: null } });
  }
  self.postMessage(null);
};
