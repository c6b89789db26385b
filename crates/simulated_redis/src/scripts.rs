//! Lua scripts: the cache of a server, and the interface of what runs them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use data_encoding::HEXLOWER;

use super::arguments::{integer, is};
use super::connection::Connection;
use super::own_scripts::UNKNOWN_SCRIPT;
use super::reply::{Reply, Text};
use super::version::{Since, Version};
use super::{Server, errors};

/// Runs Lua scripts for a [`Server`].
pub trait ScriptEngine: fmt::Debug + Send {
    /// Checks a script that is new to the server process.
    ///
    /// # Errors
    /// With the server's reply, if it is not a script that can run.
    fn compile(&mut self, text: &[u8]) -> Result<(), Text>;

    /// Runs a script that was compiled. An error that it does not catch is
    /// [`ScriptContext::uncaught`].
    fn run(
        &mut self,
        script: Script<'_>,
        keys: &[&[u8]],
        arguments: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply;
}

/// A script of the cache.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// Its SHA-1 digest, as `EVALSHA` takes it.
    pub sha: &'a [u8; SHA_LENGTH],
    /// Its source.
    pub text: &'a [u8],
}

/// The table `redis` of a running script.
#[derive(Debug)]
pub struct ScriptContext<'a> {
    server: &'a mut Server,
    connection: &'a mut Connection,
    has_written: bool,
}

impl ScriptContext<'_> {
    /// `redis.pcall`. After an error, `redis.call` ends the script with
    /// [`uncaught`](Self::uncaught).
    pub fn call(&mut self, command: &[&[u8]]) -> Reply {
        let result = self.server.call_from_script(self.connection, command, &mut self.has_written);
        result.unwrap_or_else(Reply::Error)
    }

    /// `redis.acl_check_cmd`.
    pub fn is_permitted(&self, command: &[&[u8]]) -> bool {
        self.server.is_permitted(self.connection, command)
    }

    /// The reply to a script that an error has ended at this line.
    pub fn uncaught(&self, error: &[u8], script: Script<'_>, line: usize) -> Reply {
        let mut text = error.to_vec();
        text.extend_from_slice(b" script: ");
        if !self.version().has(Since::VALKEY_9_1) {
            text.extend_from_slice(script.sha);
            text.extend_from_slice(b", ");
        }
        text.extend_from_slice(format!("on @user_script:{line}.").as_bytes());
        Reply::Error(text.into())
    }

    /// Notes that the script needs a part of Lua that the engine lacks.
    #[cfg(feature = "lua")]
    pub(super) fn note_missing(&mut self, missing: &str) {
        self.server.unsupported.refuse(missing, &[]);
    }

    /// The version of the server.
    pub fn version(&self) -> Version {
        self.server.version
    }
}

const SHA_LENGTH: usize = 40;
type Sha = [u8; SHA_LENGTH];

/// The scripts that a server process knows, and what runs them.
#[derive(Debug)]
pub(super) struct ScriptCache {
    texts: BTreeMap<Sha, Arc<[u8]>>,
    /// So that a script is hashed only once.
    shas: BTreeMap<Arc<[u8]>, Sha>,
    /// `None` while it runs a script.
    engine: Option<Box<dyn ScriptEngine>>,
}

impl ScriptCache {
    pub(super) fn new(engine: Box<dyn ScriptEngine>) -> ScriptCache {
        ScriptCache { texts: BTreeMap::new(), shas: BTreeMap::new(), engine: Some(engine) }
    }

    pub(super) fn clear(&mut self) {
        self.texts.clear();
        self.shas.clear();
    }

    /// Returns the digest of a script, which is in the cache from now on.
    fn add(&mut self, text: &[u8]) -> Result<Sha, Text> {
        if let Some(sha) = self.shas.get(text) {
            return Ok(*sha);
        }
        if let Some(engine) = &mut self.engine {
            engine.compile(text)?;
        }
        let mut sha = [0; SHA_LENGTH];
        HEXLOWER.encode_mut(&sha1_smol::Sha1::from(text).digest().bytes(), &mut sha);
        let text: Arc<[u8]> = text.into();
        self.texts.insert(sha, text.clone());
        self.shas.insert(text, sha);
        Ok(sha)
    }

    fn get(&self, sha: &[u8]) -> Option<(Sha, Arc<[u8]>)> {
        let mut sha: Sha = sha.try_into().ok()?;
        sha.make_ascii_lowercase();
        self.texts.get(&sha).map(|text| (sha, text.clone()))
    }
}

impl Server {
    /// Lets Lua run all scripts from now on.
    #[cfg(feature = "lua")]
    #[doc(hidden)]
    pub fn run_any_script(&mut self, seed: u64) {
        self.scripts.engine = Some(Box::new(super::LuaScripts::new(seed)));
    }

    /// Adds a script to the cache, and notes if only a real server could run it.
    fn add_script(&mut self, text: &[u8], keys: &[&[u8]]) -> Result<Sha, Text> {
        self.scripts.add(text).inspect_err(|error| {
            if *error == UNKNOWN_SCRIPT {
                self.unsupported.refuse("Lua without the feature `testing-data`", &[]);
            } else if text.starts_with(b"#!") {
                let mark = self.unsupported.mark();
                self.unsupported.refuse("#!lua", &[]);
                self.unsupported.blame_script(mark, keys);
            }
        })
    }

    fn run_script(
        &mut self,
        connection: &mut Connection,
        script: Script<'_>,
        (keys, arguments): (&[&[u8]], &[&[u8]]),
    ) -> Result<Reply, Text> {
        // Scripts cannot call scripts.
        let Some(mut engine) = self.scripts.engine.take() else { return Err(errors::SYNTAX) };
        let database = connection.database;
        let mark = self.unsupported.mark();
        let mut context = ScriptContext { server: self, connection, has_written: false };
        let reply = engine.run(script, keys, arguments, &mut context);
        self.scripts.engine = Some(engine);
        self.unsupported.blame_script(mark, keys);
        connection.database = database;
        // Scripts are not the connection itself: it gets messages about them even with NOLOOP.
        self.note_changes(None);
        Ok(reply)
    }
}

/// The keys and the other arguments of a script.
fn split_keys<'a, 'b>(arguments: &'a [&'b [u8]]) -> Result<(&'a [&'b [u8]], &'a [&'b [u8]]), Text> {
    let count = usize::try_from(integer(arguments[2])?).map_err(|_| errors::NEGATIVE_KEY_COUNT)?;
    arguments[3..].split_at_checked(count).ok_or(errors::TOO_MANY_KEYS)
}

pub(super) fn eval(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (text, split) = (arguments[1], split_keys(arguments)?);
    let sha = server.add_script(text, split.0)?;
    server.run_script(connection, Script { sha: &sha, text }, split)
}

pub(super) fn evalsha(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let missing = || errors::no_script(server.version.product());
    if arguments[1].len() != SHA_LENGTH {
        return Err(missing());
    }
    let split = split_keys(arguments)?;
    let (sha, text) = server.scripts.get(arguments[1]).ok_or_else(missing)?;
    server.run_script(connection, Script { sha: &sha, text: &text }, split)
}

pub(super) fn load(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    server.add_script(arguments[2], &[]).map(Reply::bulk)
}

pub(super) fn exists(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let exists = |sha: &&[u8]| Reply::boolean(server.scripts.get(sha).is_some());
    Ok(Reply::Array(arguments[2..].iter().map(exists).collect()))
}

pub(super) fn flush(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    match &arguments[2..] {
        [] => {}
        [option] if is(option, "SYNC") || is(option, "ASYNC") => {}
        _ => return Err(errors::SCRIPT_FLUSH_OPTION),
    }
    server.scripts.clear();
    Ok(Reply::OK)
}
