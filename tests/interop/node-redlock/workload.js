// The workloads and events of ../README.md, with node-redlock.
//
//	node workload.js renew|contend KEY TTL_MS TASKS RUN_MS SEED OPTION URL...
import { Redis } from "ioredis";
import redlock from "redlock";

const Redlock = redlock.default ?? redlock;

// CLOCK_MONOTONIC, in microseconds.
const monotonic = () => Number(process.hrtime.bigint() / 1000n);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function report(task, event, more = {}) {
  process.stdout.write(JSON.stringify({ at_us: monotonic(), task, event, ...more }) + "\n");
}

// A random number generator, SplitMix64.
class Rng {
  constructor(seed) {
    this.state = BigInt(seed);
  }
  below(bound) {
    const mask = (1n << 64n) - 1n;
    this.state = (this.state + 0x9e3779b97f4a7c15n) & mask;
    let z = this.state;
    z = ((z ^ (z >> 30n)) * 0xbf58476d1ce4e5b9n) & mask;
    z = ((z ^ (z >> 27n)) * 0x94d049bb133111ebn) & mask;
    return Number((z ^ (z >> 31n)) % BigInt(bound));
  }
}

// Whether a quorum reported that another client has the lock.
async function isTaken(error) {
  for (const attempt of error?.attempts ?? []) {
    const stats = await Promise.race([attempt, sleep(20)]);
    if (!stats) continue;
    const taken = [...stats.votesAgainst.values()].filter((why) => why?.name === "ResourceLockedError");
    if (taken.length >= stats.quorumSize) return true;
  }
  return false;
}

const [workload, key, ttl, tasks, run, seed, , ...urls] = process.argv.slice(2);
const ttlMs = Number(ttl);
const deadline = monotonic() + Number(run) * 1000;
const clients = urls.map((url) => {
  const client = new Redis(url);
  // Without a listener, ioredis prints errors.
  client.on("error", () => {});
  return client;
});
// The library makes a single attempt. The loops below retry, as with the other libraries.
const locks = new Redlock(clients, { retryCount: 0, automaticExtensionThreshold: ttlMs / 2 });

const until = (lock) => monotonic() + Math.round((lock.expiration - Date.now()) * 1000);

async function denied(task, error) {
  report(task, "denied", { taken: await isTaken(error), error: String(error?.message ?? error) });
}

async function failed(task, error) {
  report(task, "failed", { taken: await isTaken(error), error: String(error?.message ?? error) });
}

async function release(task, lock) {
  report(task, "stops");
  try {
    await lock.release();
    report(task, "released");
  } catch (error) {
    report(task, "unreleased", { error: String(error?.message ?? error) });
  }
}

// `using` renews at half the TTL, and waits for a pending renewal before the release.
async function renew(task, rng) {
  while (monotonic() < deadline) {
    report(task, "asks");
    let isHeld = false;
    try {
      await locks.using([`${key}:${task}`], ttlMs, async (signal) => {
        isHeld = true;
        // The end of the lease is not available here.
        report(task, "held");
        signal.addEventListener("abort", () => failed(task, signal.error));
        await sleep(ttlMs - 4 + rng.below(8000) / 1000);
        report(task, "stops");
      });
      report(task, "released");
    } catch (error) {
      if (isHeld) {
        report(task, "unreleased", { error: String(error?.message ?? error) });
      } else {
        await denied(task, error);
      }
    }
    await sleep(rng.below(10000) / 1000);
  }
}

// Repeatedly holds the lock for a while and renews it once.
async function contend(task, rng) {
  while (monotonic() < deadline) {
    report(task, "asks");
    let lock;
    try {
      lock = await locks.acquire([key], ttlMs);
    } catch (error) {
      await denied(task, error);
      await sleep(5 + rng.below(15000) / 1000);
      continue;
    }
    report(task, "held", { until_us: until(lock) });
    const part = (ttlMs * 2) / 5;
    await sleep(part);
    try {
      lock = await lock.extend(ttlMs);
      report(task, "extended", { until_us: until(lock) });
      await sleep(part);
    } catch (error) {
      await failed(task, error);
    }
    await release(task, lock);
    await sleep(rng.below(20000) / 1000);
  }
}

const all = [];
for (let task = 0; task < Number(tasks); task++) {
  const rng = new Rng(BigInt(seed) * 1000003n + BigInt(task));
  all.push(workload === "renew" ? renew(task, rng) : contend(task, rng));
}
await Promise.all(all);
report(0, "done");
process.exit(0);
