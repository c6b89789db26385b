// Links that visitors have shared keep working. This needs no browser.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { decode } from "../src/link.js";

/** The tests of the program check these descriptions and replay these traces. */
const RELEASED = new URL("../../../../cli/tests/released/", import.meta.url);

for (const { release, description, trace, step } of [
  { release: "b36f5d9", description: "every-field.toml", trace: "mutex.trace", step: 17 },
  { release: "1d794d2", description: "every-field.toml", trace: "get-then-del.trace", step: 9 },
  { release: "dfb613dc", description: "clocks-jump.toml", trace: "jump.trace", step: 5 },
  {
    release: "16df302e",
    description: "ticker.toml",
    trace: "traces/ticker-works_after_expiry.trace",
    step: 3,
  },
]) {
  /** @param {string} name */
  const read = (name) => readFile(new URL(`${release}/${name}`, RELEASED), "utf8");

  test(`a link of release ${release} has its description, trace and step`, async () => {
    const fragment = (await read("playground-link.txt")).trim();
    assert.deepEqual(await decode(fragment), {
      description: await read(description),
      trace: await read(trace),
      step,
    });
  });
}
