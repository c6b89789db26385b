//! A ticket shop with wallets. Any number of instances can share one Redis.
//!
//! The status 503 means that a request may or may not take effect. The caller repeats it
//! unchanged to find out. With the default [`Config`], these invariants hold:
//!
//! 1. A seat is sold at most once.
//! 2. A deposit is credited at most once.
//! 3. The balances and the revenue add up to the deposits, and no balance is negative.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::LazyLock;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post, put};
use axum::{Json, Router};
use deadpool_redis::{Pool, PoolConfig, Runtime, Timeouts};
use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use redis::{AsyncCommands, RedisResult, Script};
use serde::Deserialize;
use serde_json::{Value, json};

/// Sorted set of all seats, scored by price.
const SEATS: &str = "shop:seats";
/// Hash from a sold seat to its buyer.
const OWNERS: &str = "shop:owners";
/// Hash from a seat to the greatest fencing token seen for it.
const FENCES: &str = "shop:fences";
/// Hash from a user to their balance.
const WALLETS: &str = "shop:wallets";
/// Hash from a deposit or transfer to its outcome, so that a repeat changes nothing.
const OUTCOMES: &str = "shop:outcomes";
/// The sum paid for tickets.
const REVENUE: &str = "shop:revenue";

const REDIS_TIMEOUT: Duration = Duration::from_secs(1);
const LOCK_WAIT: Duration = Duration::from_secs(2);
const DEPOSIT_ATTEMPTS: u32 = 3;

/// Switches for three deliberate mistakes. The default has none of them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Config {
    /// Checks that a seat is free before taking its lock, not under it. Breaks invariant 1.
    pub(crate) check_before_lock: bool,
    /// Retries a plain increment after a timeout. Breaks invariant 2.
    pub(crate) blind_retry: bool,
    /// Sends the debit and the credit of a transfer separately. Breaks invariant 3.
    pub(crate) split_transfer: bool,
}

#[derive(Clone)]
struct Shop {
    redis: ConnectionManager,
    /// For reports, whose large replies would delay sales on the shared connection.
    pool: Pool,
    locks: leasehold::Client,
    config: Config,
}

/// Connects to Redis and returns the service. The caller shuts `locks` down after serving.
pub(crate) async fn app(
    redis_url: &str,
    locks: leasehold::Client,
    config: Config,
) -> Result<Router, Box<dyn std::error::Error + Send + Sync>> {
    let settings = ConnectionManagerConfig::new()
        .set_response_timeout(Some(REDIS_TIMEOUT))
        .set_max_delay(REDIS_TIMEOUT)
        .set_number_of_retries(2);
    let redis =
        ConnectionManager::new_with_config(redis::Client::open(redis_url)?, settings).await?;
    let limit = Some(REDIS_TIMEOUT);
    let timeouts = Timeouts { wait: limit, create: limit, recycle: limit };
    let mut pool = deadpool_redis::Config::from_url(redis_url);
    pool.pool = Some(PoolConfig { timeouts, ..PoolConfig::new(4) });
    let pool = pool.create_pool(Some(Runtime::Tokio1))?;
    Ok(Router::new()
        .route("/seats/{seat}", put(add_seat))
        .route("/seats/{seat}/buy", post(buy))
        .route("/wallets/{user}", get(wallet))
        .route("/deposits", post(deposit))
        .route("/transfers", post(transfer))
        .route("/report", get(report))
        .with_state(Shop { redis, pool, locks, config }))
}

type Failure = (StatusCode, String);
type Reply<T = ()> = Result<T, Failure>;

fn unavailable(error: impl std::fmt::Display) -> Failure {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

/// Turns the outcome of a script into a reply.
fn reply(outcome: &str) -> Reply {
    match outcome {
        "ok" => Ok(()),
        "no such seat" => Err((StatusCode::NOT_FOUND, outcome.to_owned())),
        "no funds" => Err((StatusCode::PAYMENT_REQUIRED, outcome.to_owned())),
        _ => Err(unavailable(outcome)),
    }
}

/// The key of the set of seats that a user has paid for.
fn tickets(user: &str) -> String {
    format!("shop:tickets:{user}")
}

#[derive(Deserialize)]
struct Seat {
    price: NonZeroU32,
}

/// Puts a seat on sale. A seat that exists keeps its price.
async fn add_seat(
    State(mut shop): State<Shop>,
    Path(seat): Path<String>,
    Json(body): Json<Seat>,
) -> Reply {
    let mut add = redis::cmd("ZADD");
    add.arg(SEATS).arg("NX").arg(body.price.get()).arg(seat);
    add.exec_async(&mut shop.redis).await.map_err(unavailable)
}

/// Reads the owner of a seat and shuts out earlier holders of its lock. A holder reads only once,
/// so an equal token is someone else's and is rejected too.
static READ_OWNER: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local fences, owners, seat, token = KEYS[1], KEYS[2], ARGV[1], ARGV[2]
        if tonumber(token) <= tonumber(redis.call('HGET', fences, seat) or 0) then return {'lock lost', false} end
        redis.call('HSET', fences, seat, token)
        return {'ok', redis.call('HGET', owners, seat)}",
    )
});

/// Charges the buyer and issues the ticket, unless a later holder of the lock has been here.
static SELL: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local fences, owners, seats, wallets, revenue, tickets = unpack(KEYS)
        local seat, token, user = unpack(ARGV)
        if tonumber(token) < tonumber(redis.call('HGET', fences, seat) or 0) then return 'lock lost' end
        redis.call('HSET', fences, seat, token)
        local price = redis.call('ZSCORE', seats, seat)
        if not price then return 'no such seat' end
        if tonumber(redis.call('HGET', wallets, user) or 0) < tonumber(price) then return 'no funds' end
        redis.call('HINCRBY', wallets, user, '-' .. price)
        redis.call('INCRBY', revenue, price)
        redis.call('HSET', owners, seat, user)
        redis.call('SADD', tickets, seat)
        return 'ok'",
    )
});

#[derive(Deserialize)]
struct Purchase {
    user: String,
}

/// Sells a seat. Its owner gets 200 again without paying again; anyone else gets 409.
async fn buy(
    State(mut shop): State<Shop>,
    Path(seat): Path<String>,
    Json(body): Json<Purchase>,
) -> Reply {
    let user = body.user;
    let sold_to = |owner: String| {
        if owner == user { Ok(()) } else { Err((StatusCode::CONFLICT, "sold".to_owned())) }
    };
    // Seats are never given back, so a sold one can be refused without its lock.
    if let Some(owner) = shop.redis.hget(OWNERS, &seat).await.map_err(unavailable)? {
        return sold_to(owner);
    }
    let key = format!("shop:lock:{seat}");
    let guard =
        shop.locks.lock(&key).fenced().acquire_within(LOCK_WAIT).await.map_err(unavailable)?;
    let token = guard.fencing_token();
    // MISTAKE 1 skips this and trusts the check above, although the seat may have been sold since.
    if !shop.config.check_before_lock {
        let mut read = READ_OWNER.key(&[FENCES, OWNERS]);
        read.arg(&seat).arg(token);
        let (outcome, owner): (String, Option<String>) =
            read.invoke_async(&mut shop.redis).await.map_err(unavailable)?;
        reply(&outcome)?;
        if let Some(owner) = owner {
            return sold_to(owner);
        }
    }
    guard.ensure_held().map_err(unavailable)?;
    let mut sell = SELL.key(&[FENCES, OWNERS, SEATS, WALLETS, REVENUE]);
    sell.key(tickets(&user)).arg(&seat).arg(token).arg(&user);
    let outcome: String = sell.invoke_async(&mut shop.redis).await.map_err(unavailable)?;
    // The fence has decided the sale, so a failed release does not change the answer.
    let _ = guard.release().await;
    reply(&outcome)
}

/// Credits a wallet, once for each operation.
static DEPOSIT: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local outcomes, wallets = unpack(KEYS)
        local operation, user, amount = unpack(ARGV)
        if redis.call('HSETNX', outcomes, operation, 'ok') == 1 then redis.call('HINCRBY', wallets, user, amount) end",
    )
});

#[derive(Deserialize)]
struct Deposit {
    id: u64,
    user: String,
    amount: NonZeroU32,
}

/// Adds money to a wallet. The caller chooses an `id` that is new for this user.
async fn deposit(State(mut shop): State<Shop>, Json(body): Json<Deposit>) -> Reply {
    let operation = format!("deposit:{}:{}", body.id, body.user);
    if shop.redis.hexists(OUTCOMES, &operation).await.map_err(unavailable)? {
        return Ok(());
    }
    let mut attempt = 1;
    loop {
        match credit(&mut shop, &operation, &body.user, body.amount.get()).await {
            Err(error) if error.is_timeout() && attempt < DEPOSIT_ATTEMPTS => attempt += 1,
            result => return result.map_err(unavailable),
        }
    }
}

/// One attempt at a deposit.
async fn credit(shop: &mut Shop, operation: &str, user: &str, amount: u32) -> RedisResult<()> {
    if shop.config.blind_retry {
        // MISTAKE 2: an attempt that timed out may still be applied, and the next one adds to it.
        let mut write = redis::pipe();
        write.atomic().hincr(WALLETS, user, amount).hset(OUTCOMES, operation, "ok");
        return write.exec_async(&mut shop.redis).await;
    }
    DEPOSIT
        .key(&[OUTCOMES, WALLETS])
        .arg(operation)
        .arg(user)
        .arg(amount)
        .invoke_async(&mut shop.redis)
        .await
}

/// Debits a wallet and credits the recipient, if one is given, once for each operation. A refusal
/// is recorded too, so that a delayed copy cannot succeed later. Also returns if money was moved.
static TRANSFER: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local outcomes, wallets = unpack(KEYS)
        local operation, amount, from, to = unpack(ARGV)
        local known = redis.call('HGET', outcomes, operation)
        if known then return {known, 0} end
        if tonumber(redis.call('HGET', wallets, from) or 0) < tonumber(amount) then
            redis.call('HSET', outcomes, operation, 'no funds')
            return {'no funds', 0}
        end
        redis.call('HSET', outcomes, operation, 'ok')
        redis.call('HINCRBY', wallets, from, '-' .. amount)
        if to then redis.call('HINCRBY', wallets, to, amount) end
        return {'ok', 1}",
    )
});

#[derive(Deserialize)]
struct Transfer {
    id: u64,
    from: String,
    to: String,
    amount: NonZeroU32,
}

/// Moves money between wallets. The caller chooses an `id` that is new for this sender.
async fn transfer(State(mut shop): State<Shop>, Json(body): Json<Transfer>) -> Reply {
    let mut write = TRANSFER.key(&[OUTCOMES, WALLETS]);
    write.arg(format!("transfer:{}:{}", body.id, body.from)).arg(body.amount.get()).arg(&body.from);
    if !shop.config.split_transfer {
        write.arg(&body.to);
    }
    let (outcome, debited): (String, bool) =
        write.invoke_async(&mut shop.redis).await.map_err(unavailable)?;
    if shop.config.split_transfer && debited {
        // MISTAKE 3: if the process dies here, nobody ever sends the credit.
        let _: i64 =
            shop.redis.hincr(WALLETS, &body.to, body.amount.get()).await.map_err(unavailable)?;
    }
    reply(&outcome)
}

/// A user's balance and tickets.
async fn wallet(State(mut shop): State<Shop>, Path(user): Path<String>) -> Reply<Json<Value>> {
    let mut read = redis::pipe();
    read.atomic().hget(WALLETS, &user).smembers(tickets(&user));
    let (balance, tickets): (Option<i64>, BTreeSet<String>) =
        read.query_async(&mut shop.redis).await.map_err(unavailable)?;
    Ok(Json(json!({ "balance": balance.unwrap_or(0), "tickets": tickets })))
}

/// A consistent snapshot of the whole shop, with the cheapest seats first.
async fn report(State(shop): State<Shop>) -> Reply<Json<Value>> {
    type Snapshot = (Vec<String>, BTreeMap<String, String>, BTreeMap<String, i64>, Option<i64>);
    let mut connection = shop.pool.get().await.map_err(unavailable)?;
    let mut read = redis::pipe();
    read.atomic().zrange(SEATS, 0, -1).hgetall(OWNERS).hgetall(WALLETS).get(REVENUE);
    let (seats, owners, balances, revenue): Snapshot =
        read.query_async(&mut connection).await.map_err(unavailable)?;
    Ok(Json(
        json!({ "seats": seats, "owners": owners, "balances": balances, "revenue": revenue.unwrap_or(0) }),
    ))
}
