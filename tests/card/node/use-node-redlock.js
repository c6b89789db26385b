// The report card's program for redlock.
import console from "node:console";
import { setTimeout as sleep } from "node:timers/promises";
import Redlock from "redlock";
import { withLock } from "./recipe.js";
import { KEY, TTL, main, work, workCarefully } from "./work.js";

/**
 * @param {import("ioredis").Redis[]} clients
 * @param {{joins: boolean}} lifecycle
 */
async function renewed(clients, { joins }) {
  let lock = await new Redlock(clients).acquire([KEY], TTL);
  const stop = new AbortController();
  const renewer = (async () => {
    while (await sleep(TTL / 4, true, { signal: stop.signal }).catch(() => false)) {
      try {
        lock = await lock.extend(TTL);
      } catch (error) {
        console.error(`renewal: ${error}`);
      }
    }
  })();
  await work(() => true);
  stop.abort();
  if (joins) await renewer;
  // A service would live on, and so hear of a late renewal.
  await lock.release().finally(() => renewer);
}

/**
 * Works for two TTLs, without letting a timer fire.
 * @param {AbortSignal} signal
 */
async function blockEventLoop(signal) {
  for (let order = 1; order <= 20; order++) {
    signal.throwIfAborted();
    console.log(`charging order ${order}`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TTL / 10);
  }
}

await main(
  (clients) => new Redlock(clients).using([KEY], TTL, (signal) => work(() => !signal.aborted)),
  (clients) => {
    const redlock = new Redlock(clients, { retryCount: 0 });
    return workCarefully(() => {
      /** @type {import("redlock").Lock | undefined} */
      let lock;
      return {
        acquire: async () => (lock = await redlock.acquire([KEY], TTL)),
        renew: async () => (lock = await lock?.extend(TTL)),
        // The library cleans up after a failed try.
        release: async () => lock?.release(),
      };
    });
  },
  {
    unjoined: (clients) => renewed(clients, { joins: false }),
    joined: (clients) => renewed(clients, { joins: true }),
    once: (clients) =>
      withLock(new Redlock(clients), KEY, TTL, () => Promise.reject(new Error("the work has failed")), 0),
    blocking: (clients) => withLock(new Redlock(clients), KEY, TTL, blockEventLoop),
    combined: (clients) => withLock(new Redlock(clients), KEY, TTL, blockEventLoop, 0, new AbortController().signal),
    cancelled: (clients) => {
      const caller = new AbortController();
      setTimeout(() => caller.abort(), TTL / 2);
      return withLock(new Redlock(clients), KEY, TTL, (signal) => work(() => !signal.aborted), 0, caller.signal);
    },
    short: (clients) => withLock(new Redlock(clients), KEY, TTL, async () => console.log("charging order 1")),
    recipe: (clients) => withLock(new Redlock(clients), KEY, TTL, (signal) => work(() => !signal.aborted)),
  },
);
