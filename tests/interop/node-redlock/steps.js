// The steps of ../README.md, with node-redlock.
import assert from "node:assert";
import process from "node:process";
import { createInterface } from "node:readline";

import { Redis } from "ioredis";
import Redlock from "redlock";

const RENEW_EVERY_MS = 1000;

const [key, ttl, , ...urls] = process.argv.slice(2);
assert(urls.length > 0, "arguments: KEY TTL_MS OPTION URL...");
const ttlMs = Number(ttl);
// Without a listener, ioredis prints errors.
const locks = new Redlock(urls.map((url) => new Redis(url).on("error", () => {})));

/** @type {import("redlock").Lock} */
let lock;
/** @type {Promise<import("redlock").Lock>} */
let renewal;
/** @type {() => Promise<void>} Ends the routine of `using`, and waits until `using` returns. */
let leave;

/** @returns {Promise<void>} Resolves when the routine of `using` has started. */
function enter() {
  // By default, the renewal is due 500 ms before the expiry, which a busy machine can miss.
  const settings = { automaticExtensionThreshold: ttlMs - RENEW_EVERY_MS };
  return new Promise((entered, failed) => {
    /** @returns {Promise<void>} */
    const routine = () =>
      new Promise((end) => {
        leave = () => {
          end();
          return finished;
        };
        entered();
      });
    const finished = locks.using([key], ttlMs, settings, routine);
    finished.catch(failed);
  });
}

/** @type {Record<string, () => Promise<unknown>>} */
const steps = {
  async acquire() {
    lock = await locks.acquire([key], ttlMs);
  },
  async renew() {
    renewal = lock.extend(ttlMs);
    // `join` reports the error. Until then it must not count as unhandled.
    renewal.catch(() => {});
  },
  async join() {
    lock = await renewal;
  },
  release: () => lock.release(),
  enter,
  leave: () => leave(),
};

for await (const step of createInterface({ input: process.stdin })) {
  assert(Object.hasOwn(steps, step), `unknown step "${step}"`);
  const answer = await steps[step]().then(
    () => "ok",
    (/** @type {Error} */ error) => `error ${error.message}`,
  );
  process.stdout.write(`${answer}\n`);
}
process.exit(0);
