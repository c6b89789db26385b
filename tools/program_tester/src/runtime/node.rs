//! A private server, and the proxy's own connection to it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use leasehold_test_servers::Server;
use leasehold_test_servers::proxy::resp::{self, Buffer};
use redis::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Mutex;

use super::request::upper;

/// What each key has: its expiry in milliseconds since 1970 or -1, whether that is exact, its dump, and
/// its value or its fields. A hash without a TTL expires with its last field.
/// Arguments: the database, whether to dump, and the [`Probe`].
const PROBE: &str = "\
redis.call('select', ARGV[1])
local states = {}
for i, key in ipairs(KEYS) do
  local kind, values, exact = redis.call('type', key).ok, {}, 1
  local expires = redis.pcall('pexpiretime', key)
  if type(expires) ~= 'number' then
    local now, left = redis.call('time'), redis.call('pttl', key)
    expires, exact = left < 0 and left or now[1] * 1000 + math.floor(now[2] / 1000) + left, 0
  end
  if kind == 'string' and redis.call('strlen', key) <= 1024 then values = {redis.call('get', key)} end
  if kind == 'hash' and redis.call('hlen', key) <= 256 then
    values = redis.call('hgetall', key)
    local last = -2
    for field = 1, #values, 2 do
      local own = expires == -1 and redis.pcall('hpexpiretime', key, 'FIELDS', 1, values[field])[1] or -1
      if own == -1 then last = expires break end
      last = math.max(last, own)
    end
    expires = last
  end
  states[i] = {expires, exact, ARGV[2] == '1' and #values > 0 and redis.call('dump', key) or '', values}
end
return states";
static PROBE_DIGEST: LazyLock<String> =
    LazyLock::new(|| sha1_smol::Sha1::from(PROBE).digest().to_string());
const CHUNK: usize = 64 << 10;

/// When the keys of a request are probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Before,
    After,
}

impl Probe {
    /// The last argument of the probe's command.
    fn word(self) -> &'static str {
        match self {
            Probe::Before => "leasehold-probe-before",
            Probe::After => "leasehold-probe-after",
        }
    }

    /// The probe that a line of `MONITOR` shows.
    pub(super) fn shown_in(line: &[u8]) -> Option<Probe> {
        let words = line.trim_ascii_end().strip_suffix(b"\"")?;
        [Probe::Before, Probe::After]
            .into_iter()
            .find(|probe| words.ends_with(probe.word().as_bytes()))
    }
}

/// What a server sends on one connection.
#[derive(Debug)]
pub(super) struct Messages {
    stream: OwnedReadHalf,
    chunk: Vec<u8>,
    buffer: Buffer,
}

impl Messages {
    /// This is cancel safe.
    pub(super) async fn next(&mut self) -> io::Result<&[u8]> {
        loop {
            let length = self.buffer.first_length().map_err(|_| io::ErrorKind::InvalidData)?;
            if let Some(length) = length {
                return Ok(self.buffer.take(length));
            }
            // A flood must not delay the renewals on other connections.
            if self.chunk.len() == CHUNK {
                tokio::task::yield_now().await;
            }
            self.chunk.clear();
            if self.stream.read_buf(&mut self.chunk).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.buffer.push(&self.chunk);
        }
    }
}

/// A connection to a server.
#[derive(Debug)]
pub(super) struct Upstream {
    socket: PathBuf,
    pub(super) messages: Messages,
    pub(super) writer: OwnedWriteHalf,
}

impl Upstream {
    pub(super) async fn open(socket: &Path) -> io::Result<Upstream> {
        let (stream, writer) = UnixStream::connect(socket).await?.into_split();
        let chunk = Vec::with_capacity(CHUNK);
        let messages = Messages { stream, chunk, buffer: Buffer::default() };
        Ok(Upstream { socket: socket.to_owned(), messages, writer })
    }

    /// Connects again if it must: a program's `CLIENT KILL` also hits the connections of the proxy.
    pub(super) async fn ask(&mut self, words: &[&[u8]]) -> io::Result<Value> {
        if let Ok(reply) = self.ask_once(words).await {
            return Ok(reply);
        }
        *self = Upstream::open(&self.socket).await?;
        self.ask_once(words).await
    }

    async fn ask_once(&mut self, words: &[&[u8]]) -> io::Result<Value> {
        self.writer.write_all(&redis::Cmd::new().arg(words).get_packed_command()).await?;
        resp::parse(self.messages.next().await?).map_err(|_| io::ErrorKind::InvalidData.into())
    }

    /// `None` for a key that does not exist.
    pub(super) async fn probe(
        &mut self,
        probe: Probe,
        database: u32,
        keys: &[&[u8]],
        dumps: bool,
    ) -> io::Result<Vec<Option<Probed>>> {
        let [count, database, dumps] =
            [keys.len() as u32, database, dumps.into()].map(|number| number.to_string());
        let head = [b"EVALSHA", PROBE_DIGEST.as_bytes(), count.as_bytes()];
        let mut words =
            [&head, keys, &[database.as_bytes(), dumps.as_bytes(), probe.word().as_bytes()]]
                .concat();
        let mut reply = self.ask(&words).await?;
        if error_code(&reply).as_deref() == Some("NOSCRIPT") {
            words[..2].copy_from_slice(&[b"EVAL", PROBE.as_bytes()]);
            reply = self.ask(&words).await?;
        }
        let states: Vec<(i64, bool, Vec<u8>, Vec<Vec<u8>>)> =
            redis::from_redis_value(reply).unwrap_or_default();
        let mut states = states.into_iter().map(|(expires, is_exact, dump, values)| {
            (expires != -2).then_some(Probed {
                expires_ms: (expires >= 0).then_some(expires),
                is_exact,
                dump,
                values,
            })
        });
        Ok(keys.iter().map(|_| states.next().flatten()).collect())
    }

    /// Runs a command in a database. The connection itself stays in the first.
    pub(super) async fn ask_in(&mut self, database: u32, words: &[&[u8]]) -> io::Result<Value> {
        self.ask(&[b"SELECT", database.to_string().as_bytes()]).await?;
        let reply = self.ask(words).await;
        self.ask(&[b"SELECT", b"0"]).await?;
        reply
    }

    pub(super) async fn describe(&mut self, verb: &str) -> io::Result<Verb> {
        let reply = self.ask(&[b"COMMAND", b"INFO", verb.as_bytes()]).await?;
        let fields =
            reply.as_sequence().and_then(|all| all.first()?.as_sequence()).unwrap_or_default();
        let [_, _, flags, Value::Int(first), Value::Int(last), Value::Int(step), ..] = fields
        else {
            return Ok(Verb::default());
        };
        let flags: Vec<String> = redis::from_redis_value_ref(flags).unwrap_or_default();
        let has = |flag: &str| flags.iter().any(|known| known == flag);
        // Redis 6.2 has no flag for commands that block.
        let blocks = has("blocking")
            || (has("noscript") && verb.starts_with('B') && !verb.starts_with("BG"))
            || verb.starts_with("XREAD");
        Ok(Verb {
            first: if has("pubsub") { 0 } else { *first },
            last: *last,
            step: *step,
            is_write: has("write"),
            blocks,
            has_movable_keys: has("movablekeys"),
            // Redis 6.2 has no flag for these either, but modules put a dot into their names.
            is_of_module: has("module") || verb.contains('.'),
        })
    }

    /// The keys that the server finds in a command, and whether the command may write each. There are none if the
    /// server does not understand the command.
    pub(super) async fn keys(
        &mut self,
        verb: Verb,
        words: &[Vec<u8>],
    ) -> io::Result<Vec<(Vec<u8>, bool)>> {
        let mut question: Vec<&[u8]> = vec![b"COMMAND", b"GETKEYSANDFLAGS"];
        question.extend(words.iter().map(Vec::as_slice));
        if let Value::Array(keys) = self.ask(&question).await? {
            let read = |key| {
                let (key, flags): (Vec<u8>, Vec<String>) = redis::from_redis_value(key).ok()?;
                // The flags of a key are not enough: they call that of `XREADGROUP` read-only. Nor is the command's,
                // because `XGROUP` has none.
                Some((key, verb.is_write || !flags.iter().any(|flag| flag == "RO")))
            };
            return Ok(keys.into_iter().map(read).collect::<Option<_>>().unwrap_or_default());
        }
        // Redis 6.2 tells only whether the whole command writes.
        question[1] = b"GETKEYS";
        let keys: Vec<Vec<u8>> =
            redis::from_redis_value(self.ask(&question).await?).unwrap_or_default();
        Ok(keys.into_iter().map(|key| (key, verb.is_write)).collect())
    }
}

/// A key, as the server has it.
#[derive(Clone, Debug)]
pub(super) struct Probed {
    pub(super) expires_ms: Option<i64>,
    pub(super) is_exact: bool,
    pub(super) dump: Vec<u8>,
    /// The value of a string, or the fields and values of a hash.
    pub(super) values: Vec<Vec<u8>>,
}

impl Probed {
    /// What may identify a holder. A field with a number counts the holds of its name.
    pub(super) fn members(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.values.chunks(2).map(|pair| match pair {
            [_, value] if upper(value).parse::<f64>().is_err() => value,
            _ => &pair[0],
        })
    }
}

/// Where a command has its keys, as `COMMAND INFO` says.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Verb {
    first: i64,
    last: i64,
    step: i64,
    pub(super) is_write: bool,
    pub(super) blocks: bool,
    /// Whether the arguments decide where the keys are, as the count in `ZUNION 2 a b` does.
    has_movable_keys: bool,
    /// A module's command may use keys that it does not name, as a search in an index does.
    pub(super) is_of_module: bool,
}

impl Verb {
    /// Whether [`Verb::all_keys`] finds every key. Since Redis 7, a command with subcommands has no first key.
    pub(super) fn has_fixed_keys(self) -> bool {
        self.first > 0 && !self.has_movable_keys
    }

    /// The keys among the words of a command. A command that blocks counts as having none.
    pub(super) fn keys(self, words: &[Vec<u8>]) -> impl Iterator<Item = &Vec<u8>> {
        self.all_keys(words).filter(move |_| !self.blocks)
    }

    pub(super) fn all_keys(self, words: &[Vec<u8>]) -> impl Iterator<Item = &Vec<u8>> {
        let last = if self.last < 0 { words.len() as i64 + self.last } else { self.last };
        let indices =
            (self.first..=last).step_by(self.step.max(1) as usize).filter(move |_| self.first > 0);
        indices.filter_map(|index| words.get(index as usize))
    }
}

/// A server behind the proxy.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) server: Server,
    /// Whoever holds it is the only one who changes locks, so a probe shows the effect of one request.
    pub(super) admin: Mutex<Upstream>,
    /// See [`cron`](super::cron).
    pub(super) idles: std::cell::Cell<bool>,
}

/// The first word of a reply that is an error.
pub(super) fn error_code(reply: &Value) -> Option<String> {
    if let Value::ServerError(error) = reply { Some(error.code().to_uppercase()) } else { None }
}
