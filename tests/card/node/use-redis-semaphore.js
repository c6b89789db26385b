// The report card's program for the Mutex of redis-semaphore.
import console from "node:console";
import { randomUUID } from "node:crypto";
import { Mutex } from "redis-semaphore";
import { KEY, TTL, main, work, workCarefully } from "./work.js";

await main(
  async ([client]) => {
    const mutex = new Mutex(client, KEY, { lockTimeout: TTL, onLockLost: console.error });
    await mutex.acquire();
    await work(() => mutex.isAcquired).finally(() => mutex.release());
  },
  ([client]) =>
    workCarefully(() => {
      const options = { lockTimeout: TTL, refreshInterval: 0, identifier: randomUUID() };
      // With acquiredExternally, tryAcquire() renews and release() needs no earlier success.
      const held = () => new Mutex(client, KEY, { ...options, acquiredExternally: true });
      return {
        acquire: () => new Mutex(client, KEY, { ...options, acquireAttemptsLimit: 1 }).tryAcquire(),
        renew: () => held().tryAcquire(),
        release: () => held().release(),
      };
    }),
);
