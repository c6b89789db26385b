// The job of .ci/clients for ioredis. It never checks its lock, and releases it with a plain DEL.
import { randomUUID } from "node:crypto";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, Redis } from "ioredis";
import { BACKOFF, KEY, TTL, work } from "./work.js";

const STEPS = 10;
const server = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) };
const password = "secret";
const sentinelPassword = "sentinel-secret";
/** @type {Record<string, () => Redis | Cluster>} */
const clients = {
  plain: () => new Redis({ ...server, password }),
  cluster: () => new Cluster([server], { redisOptions: { password } }),
  sentinel: () => new Redis({ sentinels: [server], name: "orders", password, sentinelPassword }),
};

const client = clients[process.argv[2]]();
client.on("error", () => {});
while (!(await client.set(KEY, randomUUID(), "PX", TTL, "NX"))) await sleep(BACKOFF);
await work(() => true, STEPS);
await client.del(KEY);
client.disconnect();
