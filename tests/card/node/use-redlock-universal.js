// The report card's program for the Redlock of redlock-universal.
import { IoredisAdapter, createRedlock } from "redlock-universal";
import { KEY, TIMEOUT, TTL, main, work, workCarefully } from "./work.js";

await main(
  (clients) => {
    const adapters = clients.map((client) => new IoredisAdapter(client));
    const redlock = createRedlock({ adapters, key: KEY, ttl: TTL });
    return redlock.using((signal) => work(() => !signal.aborted));
  },
  (clients) => {
    const adapters = clients.map((client) => new IoredisAdapter(client, { timeout: TIMEOUT }));
    const redlock = createRedlock({ adapters, key: KEY, ttl: TTL, retryAttempts: 0 });
    return workCarefully(() => {
      /** @type {import("redlock-universal").LockHandle | undefined} */
      let handle;
      return {
        acquire: async () => (handle = await redlock.acquire()),
        renew: async () => handle && redlock.extend(handle, TTL),
        // A failed try does not reveal its token, so the caller cannot clean up after it.
        release: async () => handle && redlock.release(handle),
      };
    });
  },
);
