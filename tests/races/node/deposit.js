// A web server on one Redis connection. buggy: without `await`, `finally` releases at once.
const { createServer } = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { Pool } = require("pg");

const RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const redis = new Redis(process.env.REDIS_URL);

async function withLock(key, work) {
  const token = crypto.randomUUID();
  while (!(await redis.set(key, token, "PX", 30000, "NX"))) await sleep(50);
  try {
    return process.argv[2] === "buggy" ? work() : await work();
  } finally {
    await redis.eval(RELEASE, 1, key, token);
  }
}

async function deposit() {
  const { rows } = await pool.query("select balance from account where id = $1", [1]);
  const balance = rows[0].balance + 10;
  await pool.query("update account set balance = $1, updated = now() where id = 1", [balance]);
  await pool.query("insert into entry (amount) values ($1)", [10]);
}

createServer(async (_, reply) => {
  await withLock("lock:account:1", deposit);
  reply.end("ok");
}).listen(process.env.LEASEHOLD_PORT, "127.0.0.1");
