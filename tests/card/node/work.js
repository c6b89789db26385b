// The work and the careful caller that the Node programs share; see ../README.md.
import console from "node:console";
import { performance } from "node:perf_hooks";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

export const KEY = "orders:42";
export const TTL = 2000;
export const TIMEOUT = 300;
const STEPS = 40;
const STEP_TIME = 120;
const MARGIN = 200;
const TRIES = 30;
export const BACKOFF = 100;

/**
 * Runs the mode that the first argument names, with one ioredis client for each server.
 * @param {(clients: Redis[]) => Promise<unknown>} readme gets clients with default settings
 * @param {(clients: Redis[]) => Promise<unknown>} careful gets clients with a short timeout that
 *   send nothing twice
 * @param {Record<string, (clients: Redis[]) => Promise<unknown>>} more further modes, which get
 *   clients with default settings
 */
export async function main(readme, careful, more = {}) {
  const mode = { readme, careful, ...more }[process.argv[2]];
  if (!mode) throw new Error(`unknown mode ${process.argv[2]}`);
  const urls = (process.env.REDIS_URLS ?? process.env.REDIS_URL ?? "").split(",");
  const options = { commandTimeout: TIMEOUT, autoResendUnfulfilledCommands: false };
  const isCareful = process.argv[2] === "careful";
  const clients = urls.map((url) => new Redis(url, isCareful ? options : {}));
  for (const client of clients) client.on("error", () => {});
  try {
    await mode(clients);
  } catch (error) {
    console.error(String(error));
    process.exitCode = 1;
  }
  for (const client of clients) client.disconnect();
}

/**
 * Takes steps while `isHeld` says so.
 * @param {() => boolean | Promise<boolean>} isHeld
 * @param {number} steps
 */
export async function work(isHeld, steps = STEPS) {
  for (let order = 1; order <= steps; order++) {
    if (!(await isHeld())) throw new Error("the lock is lost");
    console.log(`charging order ${order}`);
    await sleep(STEP_TIME);
  }
}

/**
 * One try to hold the lock, with a token of its own. A call that fails rejects or yields false.
 * @typedef {Record<"acquire" | "renew" | "release", () => Promise<unknown>>} Lease
 */

/** @param {() => Lease} newLease */
export async function workCarefully(newLease) {
  for (let tries = 0; tries < TRIES; tries++) {
    const lease = newLease();
    let sent = performance.now();
    const expired = () => performance.now() - sent > TTL - MARGIN;
    if ((await lease.acquire().catch(() => false)) !== false && !expired()) {
      return work(async () => {
        if (!expired() && performance.now() - sent > TTL / 3) {
          sent = performance.now();
          if ((await lease.renew()) === false) return false;
        }
        return !expired();
      }).finally(() => lease.release().catch((error) => console.error(`release: ${error}`)));
    }
    // A try that failed may still have set the key.
    await lease.release().catch(() => {});
    await sleep(BACKOFF);
  }
  throw new Error("the lock was not acquired");
}
