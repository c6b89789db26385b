// The report card's program for @sesamecare-oss/redlock.
import { Redlock } from "@sesamecare-oss/redlock";
import { KEY, TTL, main, work, workCarefully } from "./work.js";

await main(
  (clients) => new Redlock(clients).using([KEY], TTL, (signal) => work(() => !signal.aborted)),
  (clients) => {
    const redlock = new Redlock(clients, { retryCount: 0 });
    return workCarefully(() => {
      /** @type {import("@sesamecare-oss/redlock").Lock | undefined} */
      let lock;
      return {
        acquire: async () => (lock = await redlock.acquire([KEY], TTL)),
        renew: async () => (lock = await lock?.extend(TTL)),
        // The library cleans up after a failed try.
        release: async () => lock?.release(),
      };
    });
  },
);
