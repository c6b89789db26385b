//! Runs scripts with a Lua 5.1 interpreter, as Redis does.

mod arguments;
mod cjson;
mod random;

use std::cell::RefCell;
use std::collections::BTreeMap;

use mlua::chunk::ChunkMode;
use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, LuaString, Result, StdLib, Table, Value,
    Variadic, VmState,
};

use super::command_table::find;
use super::floats::general;
use super::reply::{Reply, Text};
use super::scripts::{Script, ScriptContext, ScriptEngine};
use super::split_mix;

/// The name of a script on the stack and, without the `@`, in error messages.
const SCRIPT: &str = "@user_script";

/// After so many instructions a script is ended, since no server answers in the meantime. It takes
/// about a second.
const MAX_INSTRUCTIONS: u32 = 200_000_000;
const COUNTED_INSTRUCTIONS: u32 = 1_000_000;

/// A client may put its values into the text of each script, and Lua keeps only so many references.
const MOST_COMPILED: usize = 256;

const ENDLESS: &str = "ERR this simulated server ends scripts that run for more than a second";
const NO_COMMAND: Text =
    Text::Borrowed(b"ERR Please specify at least one argument for this redis lib call");
const ARGUMENT_TYPE: Text =
    Text::Borrowed(b"ERR Lua redis lib command arguments must be strings or integers");

/// Tables are nested at most this deep in replies and JSON, so that one that contains itself cannot
/// overflow the stack.
const MAX_DEPTH: usize = 100;

/// Runs any Lua script.
///
/// Of what Redis offers, `cmsgpack`, `struct`, `bit`, `#!lua` and the types of RESP3 are missing.
#[derive(Debug)]
pub struct LuaScripts {
    seed: u64,
    /// Started with the first script, since many servers run none.
    interpreter: Option<Interpreter>,
}

impl LuaScripts {
    /// Creates an engine in which `seed` decides the numbers of `math.random`.
    pub fn new(seed: u64) -> LuaScripts {
        LuaScripts { seed, interpreter: None }
    }

    fn interpreter(&mut self) -> Result<&Interpreter> {
        let started = self.interpreter.take().map_or_else(|| Interpreter::start(self.seed), Ok)?;
        Ok(self.interpreter.insert(started))
    }
}

#[derive(Debug)]
struct Interpreter {
    lua: Lua,
    /// The global variables of scripts.
    globals: Table,
    /// The content of the global variable `redis`.
    redis: Table,
    /// The function `xpcall` of Lua.
    xpcall: Function,
    describe_error: Function,
    /// By their text. As in Redis, a script is compiled only once.
    compiled: RefCell<BTreeMap<Vec<u8>, Function>>,
}

/// What the interpreter knows about the script that is running.
#[derive(Default)]
struct Running {
    /// How often it has executed [`COUNTED_INSTRUCTIONS`].
    executed: u32,
    /// What it has needed that only a real server has.
    missing: Vec<String>,
}

fn note_missing(lua: &Lua, name: &str) {
    if let Some(mut running) = lua.app_data_mut::<Running>()
        && !running.missing.iter().any(|known| known == name)
    {
        running.missing.push(name.to_owned());
    }
}

/// Fails if the running script has executed too many instructions.
fn check_limit(lua: &Lua) -> Result<()> {
    let executed = lua.app_data_ref::<Running>().map_or(0, |running| running.executed);
    if executed <= MAX_INSTRUCTIONS / COUNTED_INSTRUCTIONS {
        return Ok(());
    }
    note_missing(lua, "more than 200 million instructions");
    Err(Error::runtime(ENDLESS))
}

impl Interpreter {
    fn start(mut seed: u64) -> Result<Interpreter> {
        // No script may hide a panic with `pcall` or `xpcall`.
        let options = LuaOptions::new().catch_rust_panics(false);
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, options)?;
        let xpcall = lua.globals().get("xpcall")?;
        random::install(&lua, &lua.globals().get("math")?, split_mix(&mut seed) as u32)?;
        let redis = redis_table(&lua)?;
        let value_of = lua.create_function(error_value)?;
        let note = lua.create_function(|lua, name: LuaString| {
            note_missing(lua, &name.to_string_lossy());
            Ok(())
        })?;
        let sandbox = lua.load(include_str!("lua/sandbox.lua")).set_name("@sandbox");
        let check = lua.create_function(|lua, ()| check_limit(lua))?;
        let globals: Table = sandbox.call((&redis, cjson::table(&lua)?, value_of, note, check))?;
        lua.set_globals(globals.raw_get("_G")?)?;
        let describe_error = lua.create_function(describe_error)?;
        let triggers = HookTriggers::new().every_nth_instruction(COUNTED_INSTRUCTIONS);
        lua.set_global_hook(triggers, |lua, _| {
            if let Some(mut running) = lua.app_data_mut::<Running>() {
                running.executed += 1;
            }
            check_limit(lua).map(|()| VmState::Continue)
        })?;
        Ok(Interpreter {
            lua,
            globals,
            redis,
            xpcall,
            describe_error,
            compiled: RefCell::default(),
        })
    }

    fn load(&self, text: &[u8]) -> Result<Function> {
        let mut compiled = self.compiled.borrow_mut();
        if let Some(function) = compiled.get(text) {
            return Ok(function.clone());
        }
        let function =
            self.lua.load(text).set_name(SCRIPT).set_mode(ChunkMode::Text).into_function()?;
        if compiled.len() == MOST_COMPILED {
            compiled.clear();
        }
        compiled.insert(text.to_vec(), function.clone());
        Ok(function)
    }

    /// Runs a script. Returns whether it ended without an error, and its result or the description
    /// of its error.
    fn call(
        &self,
        script: Script<'_>,
        keys: &[&[u8]],
        arguments: &[&[u8]],
        context: &mut ScriptContext<'_>,
    ) -> Result<(bool, Value)> {
        let function = self.load(script.text)?;
        self.globals.raw_set("KEYS", self.strings(keys)?)?;
        self.globals.raw_set("ARGV", self.strings(arguments)?)?;
        let context = RefCell::new(context);
        let run = |words: &[Value]| with_command(words, |words| context.borrow_mut().call(words));
        self.lua.scope(|scope| {
            let call = |lua: &Lua, words: Variadic<Value>| match run(&words) {
                Ok(Reply::Error(text)) => Err(Error::external(CommandError(text))),
                Ok(reply) => to_lua(lua, &reply),
                Err(text) => Err(Error::runtime(String::from_utf8_lossy(&text))),
            };
            let pcall = |lua: &Lua, words: Variadic<Value>| match run(&words) {
                Ok(reply) => to_lua(lua, &reply),
                Err(text) => table_with(lua, "err", &text).map(Value::Table),
            };
            self.redis.raw_set("call", scope.create_function(call)?)?;
            self.redis.raw_set("pcall", scope.create_function(pcall)?)?;
            let check = |lua: &Lua, words: Variadic<Value>| {
                let is_permitted = |words: &[&[u8]]| {
                    let context = context.borrow();
                    if find(words, context.version()).is_err() {
                        note_missing(lua, "redis.acl_check_cmd with an invalid command");
                    }
                    context.is_permitted(words)
                };
                with_command(&words, is_permitted)
                    .map_err(|text| Error::runtime(String::from_utf8_lossy(&text)))
            };
            self.redis.raw_set("acl_check_cmd", scope.create_function(check)?)?;
            let version = context.borrow().version().to_string();
            self.redis.raw_set("REDIS_VERSION", version)?;
            self.xpcall.call((function, &self.describe_error))
        })
    }

    fn strings(&self, texts: &[&[u8]]) -> Result<Table> {
        let strings = texts.iter().map(|text| self.lua.create_string(text));
        self.lua.create_sequence_from(strings.collect::<Result<Vec<_>>>()?)
    }
}

impl ScriptEngine for LuaScripts {
    fn compile(&mut self, text: &[u8]) -> std::result::Result<(), Text> {
        let described = |error| {
            let text = if let Error::SyntaxError { message, .. } = error {
                format!("ERR Error compiling script (new function): {message}")
            } else {
                format!("ERR {error}")
            };
            Text::from(text.into_bytes())
        };
        self.interpreter().and_then(|it| it.load(text)).map(drop).map_err(described)
    }

    fn run(
        &mut self,
        script: Script<'_>,
        keys: &[&[u8]],
        arguments: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply {
        let reply = self.interpreter().and_then(|interpreter| {
            let lua = &interpreter.lua;
            lua.set_app_data(Running::default());
            let reply =
                interpreter.call(script, keys, arguments, redis).and_then(|(is_done, value)| {
                    if is_done {
                        return to_reply(lua, &value, 0);
                    }
                    let text = error_text(&value).unwrap_or_default();
                    let line = value.as_table().and_then(|error| error.raw_get("line").ok());
                    Ok(redis.uncaught(&text, script, line.unwrap_or(1)))
                });
            let running = lua.remove_app_data::<Running>().unwrap_or_default();
            running.missing.iter().for_each(|name| redis.note_missing(name));
            reply
        });
        reply.unwrap_or_else(|error| Reply::Error(format!("ERR {error}").into_bytes().into()))
    }
}

// ---- values --------------------------------------------------------------------------------------

fn number(value: &Value) -> Option<f64> {
    value.as_number().or_else(|| value.as_integer().map(|number| number as f64))
}

/// Calls `run` with the command that a script has given as strings and numbers.
fn with_command<T>(
    values: &[Value],
    run: impl FnOnce(&[&[u8]]) -> T,
) -> std::result::Result<T, Text> {
    let word = |value: &Value| match value.as_string() {
        Some(text) => Some(text.as_bytes().to_vec()),
        None => number(value).map(|number| general(number, 17).into_bytes()),
    };
    let words = values.iter().map(word).collect::<Option<Vec<_>>>().ok_or(ARGUMENT_TYPE)?;
    if words.is_empty() {
        return Err(NO_COMMAND);
    }
    Ok(run(&Vec::from_iter(words.iter().map(Vec::as_slice))))
}

fn table_with(lua: &Lua, name: &str, text: &[u8]) -> Result<Table> {
    lua.create_table_from([(name, lua.create_string(text)?)])
}

fn to_lua(lua: &Lua, reply: &Reply) -> Result<Value> {
    match reply {
        Reply::Status(text) => table_with(lua, "ok", text).map(Value::Table),
        Reply::Error(text) => {
            let table = table_with(lua, "err", text)?;
            table.raw_set("ignore_error_stats_update", true)?;
            Ok(Value::Table(table))
        }
        Reply::Integer(number) => Ok(Value::Number(*number as f64)),
        Reply::Bulk(text) => lua.create_string(text).map(Value::String),
        Reply::Nil => Ok(Value::Boolean(false)),
        Reply::Array(replies) => {
            let table = lua.create_table_with_capacity(replies.len(), 0)?;
            replies.iter().try_for_each(|reply| table.raw_push(to_lua(lua, reply)?))?;
            Ok(Value::Table(table))
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "values of all other types are nil to a client")]
fn to_reply(lua: &Lua, value: &Value, depth: usize) -> Result<Reply> {
    Ok(match value {
        Value::Boolean(true) => Reply::Integer(1),
        Value::Integer(number) => Reply::Integer(*number),
        Value::Number(number) => Reply::Integer(*number as i64),
        Value::String(text) => Reply::Bulk(text.as_bytes().to_vec()),
        Value::Table(_) if depth >= MAX_DEPTH => return Err(too_deep(lua)),
        Value::Table(table) => {
            let field = |name| {
                let value: Value = table.raw_get(name)?;
                Ok::<_, Error>(value.as_string().map(|text| Text::from(text.as_bytes().to_vec())))
            };
            if let Some(error) = field("err")? {
                return Ok(Reply::Error(error));
            }
            if let Some(status) = field("ok")? {
                return Ok(Reply::Status(status));
            }
            for name in ["big_number", "double", "map", "set", "verbatim_string"] {
                if !table.raw_get::<Value>(name)?.is_nil() {
                    note_missing(lua, "a reply with a type of RESP3");
                }
            }
            let replies = table.sequence_values().map(|value| to_reply(lua, &value?, depth + 1));
            Reply::Array(replies.collect::<Result<_>>()?)
        }
        _ => Reply::Nil,
    })
}

// ---- errors --------------------------------------------------------------------------------------

/// The error reply that `redis.call` raises.
#[derive(Debug, thiserror::Error)]
#[error("{}", String::from_utf8_lossy(.0))]
struct CommandError(Text);

/// An error of a library such as `cjson`. Unlike one of a command it has no code, and begins with the
/// line of its caller.
fn raise(lua: &Lua, problem: &str) -> Error {
    let line = lua.inspect_stack(1, |frame| frame.current_line()).flatten();
    let place = line.map(|line| format!("{}:{line}: ", &SCRIPT[1..]));
    Error::external(place.unwrap_or_default() + problem)
}

fn too_deep(lua: &Lua) -> Error {
    note_missing(lua, "tables that are nested more than 100 deep");
    raise(lua, "this simulated server nests tables at most 100 deep")
}

/// The error that a function written in Rust has returned.
fn cause(error: &Value) -> Option<&Error> {
    let mut cause = error.as_error();
    while let Some(Error::CallbackError { cause: inner, .. }) = cause {
        cause = Some(inner);
    }
    cause
}

/// What Redis raises in place of an error of Rust, which no script can read: a table if it comes from
/// a function in `redis`, and otherwise a string.
fn error_value(lua: &Lua, error: Value) -> Result<Value> {
    match cause(&error) {
        Some(Error::RuntimeError(text)) => {
            table_with(lua, "err", text.as_bytes()).map(Value::Table)
        }
        Some(other) => match other.downcast_ref() {
            Some(CommandError(text)) => to_lua(lua, &Reply::Error(text.clone())),
            None => lua.create_string(other.to_string()).map(Value::String),
        },
        None => Ok(error),
    }
}

/// The text of an error of a command or of a function in `redis`. Scripts can also raise others.
fn error_text(error: &Value) -> Option<Vec<u8>> {
    let text: LuaString = error.as_table()?.raw_get("err").ok()?;
    Some(text.as_bytes().to_vec())
}

/// Called by Lua where an error has been raised: returns a table with its text and line.
fn describe_error(lua: &Lua, error: Value) -> Result<Table> {
    let error = error_value(lua, error)?;
    let text = match error_text(&error) {
        Some(text) => text,
        None => [b"ERR ", error.to_string()?.as_bytes()].concat(),
    };
    let line_of = |level| {
        lua.inspect_stack(level, |frame| {
            frame.current_line().filter(|_| frame.source().source.as_deref() == Some(SCRIPT))
        })
    };
    let table = table_with(lua, "err", &text)?;
    table.raw_set("line", (0..).map_while(line_of).flatten().next())?;
    Ok(table)
}

// ---- the functions in `redis` that do not need the server ----------------------------------------

fn redis_table(lua: &Lua) -> Result<Table> {
    let redis = lua.create_table()?;
    let reply = |name: &'static str, prefix: fn(&[u8]) -> Vec<u8>| {
        lua.create_function(move |lua, arguments: Variadic<Value>| {
            let [Value::String(text)] = &arguments[..] else {
                return lua.create_table_from([("err", "ERR wrong number or type of arguments")]);
            };
            let text = lua.create_string(prefix(&text.as_bytes()))?;
            lua.create_table_from([(name, text)])
        })
    };
    redis.raw_set("status_reply", reply("ok", <[u8]>::to_vec)?)?;
    redis.raw_set("error_reply", reply("err", with_error_code)?)?;
    let sha1hex = |lua: &Lua, arguments: Variadic<Value>| match &arguments[..] {
        [value] => {
            let text = lua.coerce_string(value.clone())?.map(|text| text.as_bytes().to_vec());
            Ok(sha1_smol::Sha1::from(text.unwrap_or_default()).digest().to_string())
        }
        _ => Err(Error::runtime("ERR wrong number of arguments")),
    };
    redis.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
    for (level, name) in (0..).zip(["LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"]) {
        redis.raw_set(name, level)?;
    }
    redis.raw_set("log", lua.create_function(log)?)?;
    let set_protocol = |lua: &Lua, arguments: Variadic<Value>| {
        let [protocol] = &arguments[..] else {
            return Err(Error::runtime("ERR redis.setresp() requires one argument."));
        };
        match arguments::to_integer(lua, protocol)? {
            Some(2) => return Ok(()),
            Some(3) => {}
            _ => return Err(Error::runtime("ERR RESP version must be 2 or 3.")),
        }
        note_missing(lua, "redis.setresp");
        Err(Error::runtime("ERR this simulated server gives scripts only the types of RESP2"))
    };
    redis.raw_set("setresp", lua.create_function(set_protocol)?)?;
    // Scripts for old versions call it before they write something random.
    redis.raw_set("replicate_commands", lua.create_function(|_, ()| Ok(true))?)?;
    Ok(redis)
}

/// An error of one word gets the code `ERR`. It ends at a zero byte, and loses final line breaks.
fn with_error_code(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let mut text = text.split(|byte| *byte == 0).next().unwrap_or_default();
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() }
}

fn log(lua: &Lua, arguments: Variadic<Value>) -> Result<()> {
    let [level, words @ ..] = &arguments[..] else {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    };
    if words.is_empty() {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    }
    match arguments::to_integer(lua, level)? {
        None => Err(Error::runtime("ERR First argument must be a number (log level).")),
        Some(0..=3) => {
            let words = words.iter().map(Value::to_string).collect::<Result<Vec<_>>>()?;
            tracing::info!("{}", words.join(" "));
            Ok(())
        }
        Some(_) => Err(Error::runtime("ERR Invalid debug level.")),
    }
}
