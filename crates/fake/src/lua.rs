//! Runs scripts with a Lua 5.1 interpreter, as Redis does.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use leasehold::testing::server::{Reply, Script, ScriptContext, ScriptEngine, Text};
use mlua::chunk::ChunkMode;
use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, LuaString, Result, StdLib, Table, Value,
    Variadic, VmState,
};

use crate::refusals::Refusals;

/// The name of a script on the stack and, without the `@`, in error messages.
const SCRIPT: &str = "@user_script";

/// After so many instructions a script is ended, since no server answers in the meantime. It takes
/// about a second.
const MAX_INSTRUCTIONS: u32 = 200_000_000;
const COUNTED_INSTRUCTIONS: u32 = 1_000_000;

const ENDLESS: &str = "ERR this simulated server ends scripts that run for more than a second";
const NO_COMMAND: Text =
    Text::Borrowed(b"ERR Please specify at least one argument for this redis lib call");
const ARGUMENT_TYPE: Text =
    Text::Borrowed(b"ERR Lua redis lib command arguments must be strings or integers");

/// Runs the scripts of any client library.
///
/// Of what Redis offers, `cjson`, `cmsgpack`, `struct`, `bit` and the types of RESP3 are missing.
#[derive(Debug)]
pub struct LuaScripts {
    lua: Lua,
    /// The global variables of scripts.
    globals: Table,
    /// The content of the global variable `redis`.
    redis: Table,
    /// The functions `xpcall` and `string.format` of Lua.
    xpcall: Function,
    format: Function,
    describe_error: Function,
    /// How often the running script has executed [`COUNTED_INSTRUCTIONS`].
    executed: Arc<AtomicU32>,
    refusals: Refusals,
}

impl LuaScripts {
    /// Starts an interpreter.
    ///
    /// # Errors
    /// If there is not enough memory.
    pub fn new() -> Result<LuaScripts> {
        LuaScripts::reporting_to(Refusals::default())
    }

    pub(crate) fn reporting_to(refusals: Refusals) -> Result<LuaScripts> {
        // By default, mlua would replace `pcall` and `xpcall`.
        let options = LuaOptions::new().catch_rust_panics(false);
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, options)?;
        let xpcall = lua.globals().get("xpcall")?;
        let format = lua.globals().get::<Table>("string")?.get("format")?;
        let redis = redis_table(&lua)?;
        let text_of = lua.create_function(|lua, error: Value| match error_text(&error) {
            Some(text) => lua.create_string(text).map(Value::String),
            None => Ok(error),
        })?;
        let sandbox = lua.load(include_str!("sandbox.lua")).set_name("@sandbox");
        let globals: Table = sandbox.call((&redis, text_of))?;
        lua.set_globals(globals.raw_get("_G")?)?;
        let describe_error = lua.create_function(describe_error)?;
        let executed = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&executed);
        let triggers = HookTriggers::new().every_nth_instruction(COUNTED_INSTRUCTIONS);
        lua.set_global_hook(triggers, move |_, _| {
            let count = counter.fetch_add(1, Ordering::Relaxed);
            let is_endless = count >= MAX_INSTRUCTIONS / COUNTED_INSTRUCTIONS;
            if is_endless { Err(Error::runtime(ENDLESS)) } else { Ok(VmState::Continue) }
        })?;
        Ok(LuaScripts { lua, globals, redis, xpcall, format, describe_error, executed, refusals })
    }

    fn load(&self, text: &[u8]) -> Result<Function> {
        self.lua.load(text).set_name(SCRIPT).set_mode(ChunkMode::Text).into_function()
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
        self.executed.store(0, Ordering::Relaxed);
        let function = self.load(script.text)?;
        self.globals.raw_set("KEYS", self.strings(keys)?)?;
        self.globals.raw_set("ARGV", self.strings(arguments)?)?;
        let context = RefCell::new(context);
        let run = |words: &[Value]| {
            let Some(words) = words.iter().map(|word| self.argument(word)).collect() else {
                return Reply::Error(ARGUMENT_TYPE);
            };
            let words: Vec<Vec<u8>> = words;
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            if words.is_empty() {
                return Reply::Error(NO_COMMAND);
            }
            let reply = context.borrow_mut().call(&words);
            if let Reply::Error(error) = &reply {
                self.refusals.note_call(keys, &words, error);
            }
            reply
        };
        self.lua.scope(|scope| {
            let call = |lua: &Lua, words: Variadic<Value>| {
                let reply = run(&words);
                if let Reply::Error(text) = &reply {
                    return Err(Error::runtime(String::from_utf8_lossy(text)));
                }
                to_lua(lua, &reply)
            };
            let pcall = |lua: &Lua, words: Variadic<Value>| to_lua(lua, &run(&words));
            self.redis.raw_set("call", scope.create_function(call)?)?;
            self.redis.raw_set("pcall", scope.create_function(pcall)?)?;
            let version = context.borrow().version().to_string();
            self.redis.raw_set("REDIS_VERSION", version)?;
            self.xpcall.call((function, &self.describe_error))
        })
    }

    fn strings(&self, texts: &[&[u8]]) -> Result<Table> {
        let strings = texts.iter().map(|text| self.lua.create_string(text));
        self.lua.create_sequence_from(strings.collect::<Result<Vec<_>>>()?)
    }

    /// The argument of a command; `None` if it is neither a string nor a number.
    fn argument(&self, value: &Value) -> Option<Vec<u8>> {
        if let Value::String(text) = value {
            return Some(text.as_bytes().to_vec());
        }
        let number =
            value.as_number().or_else(|| value.as_integer().map(|number| number as f64))?;
        self.format.call(("%.17g", number)).ok().map(|text: LuaString| text.as_bytes().to_vec())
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
        self.load(text).map(drop).map_err(described)
    }

    fn run(
        &mut self,
        script: Script<'_>,
        keys: &[&[u8]],
        arguments: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply {
        let result = self.call(script, keys, arguments, redis);
        let reply = result.and_then(|(is_done, value)| {
            if is_done {
                return to_reply(&value);
            }
            let text = error_text(&value).unwrap_or_default();
            self.refusals.note_script_error(keys, &text);
            let line = value.as_table().and_then(|error| error.raw_get("line").ok());
            Ok(redis.uncaught(&text, script, line.unwrap_or(1)))
        });
        reply.unwrap_or_else(|error| Reply::Error(format!("ERR {error}").into_bytes().into()))
    }
}

// ---- values --------------------------------------------------------------------------------------

fn to_lua(lua: &Lua, reply: &Reply) -> Result<Value> {
    let table = |name, text| {
        let table = lua.create_table_from([(name, lua.create_string(text)?)])?;
        Ok(Value::Table(table))
    };
    match reply {
        Reply::Status(text) => table("ok", text),
        Reply::Error(text) => table("err", text),
        Reply::Integer(number) => Ok(Value::Number(*number as f64)),
        Reply::Bulk(text) => lua.create_string(text).map(Value::String),
        Reply::Nil => Ok(Value::Boolean(false)),
        Reply::Array(replies) => {
            let values = replies.iter().map(|reply| to_lua(lua, reply));
            let values = values.collect::<Result<Vec<_>>>()?;
            lua.create_sequence_from(values).map(Value::Table)
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "values of all other types are nil to a client")]
fn to_reply(value: &Value) -> Result<Reply> {
    Ok(match value {
        Value::Boolean(true) => Reply::Integer(1),
        Value::Integer(number) => Reply::Integer(*number),
        Value::Number(number) => Reply::Integer(*number as i64),
        Value::String(text) => Reply::Bulk(text.as_bytes().to_vec()),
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
            let replies = table.sequence_values().map(|value| to_reply(&value?));
            Reply::Array(replies.collect::<Result<_>>()?)
        }
        _ => Reply::Nil,
    })
}

// ---- errors --------------------------------------------------------------------------------------

/// The text of an error of a command or of a function in `redis`. Scripts can also raise others.
fn error_text(error: &Value) -> Option<Vec<u8>> {
    let mut cause = error.as_error();
    while let Some(Error::CallbackError { cause: inner, .. }) = cause {
        cause = Some(inner);
    }
    match cause {
        Some(Error::RuntimeError(text)) => Some(text.clone().into_bytes()),
        Some(other) => Some(format!("ERR {other}").into_bytes()),
        None => {
            let text: LuaString = error.as_table()?.raw_get("err").ok()?;
            Some(text.as_bytes().to_vec())
        }
    }
}

/// Called by Lua where an error has been raised: returns a table with its text and line.
fn describe_error(lua: &Lua, error: Value) -> Result<Table> {
    let text = match error_text(&error) {
        Some(text) => text,
        None => [b"ERR ", error.to_string()?.as_bytes()].concat(),
    };
    let line_of = |level| {
        lua.inspect_stack(level, |frame| {
            frame.current_line().filter(|_| frame.source().source.as_deref() == Some(SCRIPT))
        })
    };
    let table = lua.create_table_from([("err", lua.create_string(text)?)])?;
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
    let sha1hex = |_: &Lua, arguments: Variadic<LuaString>| match &arguments[..] {
        [text] => Ok(sha1_smol::Sha1::from(&*text.as_bytes()).digest().to_string()),
        _ => Err(Error::runtime("ERR wrong number of arguments")),
    };
    redis.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
    for (level, name) in (0..).zip(["LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"]) {
        redis.raw_set(name, level)?;
    }
    redis.raw_set("log", lua.create_function(log)?)?;
    // Scripts for old versions call it before they write something random.
    redis.raw_set("replicate_commands", lua.create_function(|_, ()| Ok(true))?)?;
    Ok(redis)
}

/// An error of one word gets the code `ERR`.
fn with_error_code(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() }
}

fn log(_: &Lua, arguments: Variadic<Value>) -> Result<()> {
    let [level, words @ ..] = &arguments[..] else {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    };
    if words.is_empty() {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    }
    match level.as_integer() {
        None => Err(Error::runtime("ERR First argument must be a number (log level).")),
        Some(0..=3) => {
            let words = words.iter().map(Value::to_string).collect::<Result<Vec<_>>>()?;
            tracing::info!("{}", words.join(" "));
            Ok(())
        }
        Some(_) => Err(Error::runtime("ERR Invalid debug level.")),
    }
}
