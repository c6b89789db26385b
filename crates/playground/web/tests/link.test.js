// Links that visitors have shared keep working. This needs no browser.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { decode } from "../src/link.js";

/** The tests of the program check this description and replay this trace. */
const RELEASED = new URL("../../../../cli/tests/released/b36f5d9/", import.meta.url);

/** @param {string} name */
const read = (name) => readFile(new URL(name, RELEASED), "utf8");

test("a link of release b36f5d9 has its description, trace and step", async () => {
  const fragment = (await read("playground-link.txt")).trim();
  assert.deepEqual(await decode(fragment), {
    description: await read("every-field.toml"),
    trace: await read("mutex.trace"),
    step: 17,
  });
});
