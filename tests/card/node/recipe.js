// Runs work under a lock of node-redlock.
import { setTimeout as sleep } from "node:timers/promises";

// The library's own retries share a token, count the lease from the first, and delay a failure.
const ONCE = { retryCount: 0 };
const INCURABLE = /^(NOAUTH|WRONGPASS|NOPERM|WRONGTYPE|ERR (AUTH|DB|invalid|unknown)|Connection is closed)/;

/**
 * Waits up to `wait` ms for the lock, and runs `work` under it. The signal is aborted once the key is
 * no longer ours, or less than a tenth of the TTL is left. Until then, a failed renewal is retried.
 *
 * Check this very signal before each step. One that is combined with AbortSignal.any does not read
 * the clock, and can let the work go on without the lock. Pass your own signal as `cancel` instead.
 *
 * It is safe with the defaults of ioredis. Set `commandTimeout` and use an odd number of servers,
 * or a call can hang for good.
 * @template T
 * @param {import("redlock").default} redlock
 * @param {string} name
 * @param {number} ttl in ms
 * @param {(signal: AbortSignal) => Promise<T>} work
 * @param {number} [wait]
 * @param {AbortSignal} [cancel] ends the wait, and aborts the signal of the work
 */
export async function withLock(redlock, name, ttl, work, wait = 10_000, cancel = undefined) {
  cancel?.throwIfAborted();
  // The lease counts from before the request. Unlike lock.expiration, this clock is never set back.
  let asked = performance.now();
  const giveUp = asked + wait;
  /** @returns {Promise<import("redlock").Lock>} */
  const acquire = () =>
    redlock.acquire([name], ttl, ONCE).catch(async (error) => {
      if (!error.attempts) throw error;
      const pause = sleep(50 + 200 * Math.random());
      // The votes are only known once all servers have answered.
      const votes = await Promise.race([error.attempts[0], pause]);
      const fatal = [...(votes?.votesAgainst.values() ?? [])].filter((it) => INCURABLE.test(it.message));
      if (fatal.length >= votes?.quorumSize) throw fatal[0];
      if (performance.now() >= giveUp) throw error;
      await pause;
      cancel?.throwIfAborted();
      asked = performance.now();
      return acquire();
    });
  let lock = await acquire();

  const lost = new AbortController();
  const stop = new AbortController();
  if (cancel?.aborted) lost.abort(cancel.reason);
  cancel?.addEventListener("abort", () => lost.abort(cancel.reason), { signal: stop.signal });
  /** @type {import("redlock").ExecutionError | undefined} */
  let failure;
  const lose = () => lost.abort(new Error("the lock is lost", { cause: failure }));
  const left = () => asked + 0.9 * ttl - performance.now();
  let expiry = setTimeout(lose, left());
  const isDue = () => sleep(failure ? ttl / 20 : ttl / 4, true, { signal: stop.signal }).catch(() => false);
  const renewer = (async () => {
    while ((await isDue()) && left() > 0) {
      const now = performance.now();
      try {
        lock = await redlock.extend(lock, ttl, ONCE);
        asked = now;
        failure = undefined;
        clearTimeout(expiry);
        expiry = setTimeout(lose, left());
      } catch (error) {
        failure = /** @type {import("redlock").ExecutionError} */ (error);
        const votes = await Promise.race([failure.attempts?.[0], sleep(ttl / 20, undefined, { ref: false })]);
        if (!votes) return lose(); // One server is silent, and the others may have refused.
        const refusals = [...votes.votesAgainst.values()].filter((it) => it.name === "ResourceLockedError");
        if (votes.membershipSize - refusals.length < votes.quorumSize) return lose();
      }
    }
  })();

  // The timer comes too late after a pause, and never if the work blocks the event loop.
  const isLost = () => {
    if (left() <= 0) lose();
    return lost.signal.reason !== undefined;
  };
  const check = () => {
    if (isLost()) throw lost.signal.reason;
  };
  Object.defineProperties(lost.signal, { aborted: { get: isLost }, throwIfAborted: { value: check } });
  let result;
  try {
    check();
    result = await work(lost.signal);
    check();
  } finally {
    stop.abort();
    await renewer; // No renewal may follow the release.
    clearTimeout(expiry);
    // The checks have judged the work, and the key expires.
    await redlock.release(lock, ONCE).catch(() => {});
  }
  return result;
}
