//! Compares the access of generated commands with what a real server does with them.

use std::collections::BTreeMap;

use leasehold_test_servers::Program;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::string::string_regex;
use proptest::test_runner::TestRunner;
use redis::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::LocalSet;

use crate::log::Call;
use crate::runtime::node::error_code;
use crate::runtime::tests::order;
use crate::runtime::{Runtime, Servers};

/// Regular expressions. The first letter of a key is its type, and `_` stands for any of its three second letters.
const READABLE: [&str; 20] = [
    "GET s_",
    "MSET s_ 7 s_ 8",
    "COPY s_ s_ REPLACE",
    "BITOP OR s_ s_ s_",
    "LMOVE l_ l_ LEFT RIGHT",
    "BRPOP l_ l_ 1",
    "(LMPOP|BLMPOP 1) 2 l_ l_ LEFT",
    "(ZMPOP|BZMPOP 1) 2 z_ z_ MIN",
    "Z(UNION|INTER|DIFF) (1 z_|2 z_ z_|3 z_ z_ z_) WITHSCORES",
    "Z(UNION|INTER)STORE z_ 2 z_ z_( WEIGHTS 2 3)?",
    "(ZINTERCARD 2 z_ z_|SINTERCARD 2 m_ m_)",
    "(LCS|STRALGO LCS KEYS) s_ s_",
    "SORT l_( DESC)?( STORE l_)?",
    "GEORADIUS z_ 0 0 99999 km( STORE z_)?",
    "XREAD( COUNT 1)?( BLOCK 1)? STREAMS x_ x_ 0 0",
    "XREADGROUP GROUP g c( BLOCK 1)? NOACK STREAMS x_ >",
    "XINFO GROUPS x_",
    "XGROUP (CREATE x_ h 0|DESTROY x_ g)",
    "OBJECT ENCODING [slz]_",
    "MEMORY USAGE [sz]_",
];
const UNREADABLE: [&str; 14] = [
    "RANDOMKEY",
    "DBSIZE",
    "SCAN 0",
    "SWAPDB 1 2",
    "SORT la BY s*",
    "SORT la get s*",
    "MOVE sa 1",
    "COPY sa sb DB 1",
    "FCALL f 1 sa",
    "EVAL return 0",
    "FT.SEARCH index *",
    "ZUNION 9 za",
    "GET \"sa\"",
    "MULTI\r\nSELECT 1\r\nGET sa\r\nEXEC",
];
/// Gives each key in `ARGV` its own content, and deletes all others.
const FILL: &str = "\
redis.call('flushall')
for _, key in ipairs(ARGV) do
  local kind, own = key:sub(1, 1), key:byte(2)
  if kind == 's' then redis.call('set', key, 'text' .. own) end
  if kind == 'l' then redis.call('rpush', key, own, 1) end
  if kind == 'm' then redis.call('sadd', key, own, 1) end
  if kind == 'z' then redis.call('zadd', key, own, own, 1, 1) end
  if kind == 'x' then redis.call('xadd', key, own, 'f', own) redis.call('xgroup', 'create', key, 'g', 0) end
end";
/// The content of each key in `ARGV`. The dump of a stream would have the time of its last read.
const CONTENTS: &str = "\
local all = {}
for i, key in ipairs(ARGV) do
  all[i] = key:sub(1, 1) == 'x' and redis.pcall('xinfo', 'groups', key) or redis.call('dump', key)
end
return all";

/// What the proxy logs for these inline commands.
async fn call(runtime: &Runtime, commands: &str) -> Option<Call> {
    let mut stream = TcpStream::connect(runtime.endpoints(0).redis[0]).await.unwrap();
    stream.write_all(format!("{commands}\r\nECHO done\r\n").as_bytes()).await.unwrap();
    let mut replies = BufReader::new(stream);
    let mut line = Vec::new();
    while line != b"done\r\n" {
        line.clear();
        assert_ne!(replies.read_until(b'\n', &mut line).await.unwrap(), 0);
    }
    let entries = std::mem::take(&mut runtime.driver.run.borrow_mut().log.entries);
    entries.iter().find_map(|entry| entry.event.call().cloned())
}

async fn ask(runtime: &Runtime, words: impl IntoIterator<Item = &str>) -> Value {
    let words = Vec::from_iter(words.into_iter().map(str::as_bytes));
    runtime.ask_all(&words).await.unwrap().remove(0)
}

async fn script(runtime: &Runtime, text: &str, keys: &[String]) -> Value {
    let reply =
        ask(runtime, ["EVAL", text, "0"].into_iter().chain(keys.iter().map(|it| &**it))).await;
    assert_eq!(error_code(&reply), None, "{reply:?}");
    reply
}

async fn contents(runtime: &Runtime, keys: &[String]) -> BTreeMap<String, Value> {
    keys.iter()
        .cloned()
        .zip(script(runtime, CONTENTS, keys).await.into_sequence().unwrap())
        .collect()
}

/// A command must leave alone the keys that it is not said to write, and do the same without those that it is not said to use.
async fn compare(runtime: &Runtime, command: &str) {
    let all = Vec::from_iter(
        "slmzx".chars().flat_map(|kind| ['a', 'b', 'c'].map(|it| format!("{kind}{it}"))),
    );
    script(runtime, FILL, &all).await;
    let before = contents(runtime, &all).await;
    let reply = ask(runtime, command.split(' ')).await;
    let after = contents(runtime, &all).await;
    script(runtime, FILL, &all).await;
    let Call { access, blocks, .. } = call(runtime, command).await.expect(command);
    // Not every version has every command.
    if error_code(&reply).is_some() {
        return;
    }
    assert!(access.is_known, "{command}");
    let may_block = ["BR", "BL", "BZ"].iter().any(|start| command.starts_with(start));
    assert_eq!(blocks, may_block || command.contains("BLOCK"), "{command}");
    for key in all.iter().filter(|key| before[*key] != after[*key]) {
        assert_eq!(access.subjects.get(key), Some(&true), "{command} writes {key}");
    }
    let used = Vec::from_iter(access.subjects.into_keys());
    script(runtime, FILL, &used).await;
    assert_eq!(ask(runtime, command.split(' ')).await, reply, "{command} with only {used:?}");
    for (key, content) in contents(runtime, &used).await {
        assert_eq!(content, after[&key], "{command} with only {used:?}");
    }
}

async fn commands_touch_only_their_keys(program: Program) {
    if !leasehold_tests::is_installed(program) {
        return;
    }
    let executable = leasehold_tests::program_path(program).unwrap().to_owned();
    let servers = Servers { executable, count: 1, port: 0, backends: Vec::new() };
    let test = async {
        let runtime = Runtime::start(&servers, &order()).await.unwrap();
        runtime.proxies[0].0.logs_calls.set(true);
        let mut runner = TestRunner::default();
        for pattern in READABLE {
            let commands = string_regex(&pattern.replace('_', "[abc]")).unwrap();
            for _ in 0..8 {
                compare(&runtime, &commands.new_tree(&mut runner).unwrap().current()).await;
            }
        }
        for command in UNREADABLE {
            assert!(!call(&runtime, command).await.expect(command).access.is_known, "{command}");
        }
        for command in ["PING", "CLIENT SETNAME a", "SELECT 1", "MULTI\r\nTIME\r\nEXEC"] {
            assert!(call(&runtime, command).await.is_none(), "{command}");
        }
        // Saved plans name these labels.
        for (command, label) in
            [("ZUNIONSTORE za 1 zb", "ZUNIONSTORE za"), ("XREAD STREAMS xa 0", "XREAD")]
        {
            assert_eq!(call(&runtime, command).await.unwrap().label, label);
        }
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn redis() {
    commands_touch_only_their_keys(Program::Redis).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn redis_6_2() {
    commands_touch_only_their_keys(Program::Redis6_2).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn redis_8_6() {
    commands_touch_only_their_keys(Program::Redis8_6).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn valkey_9_1() {
    commands_touch_only_their_keys(Program::Valkey9_1).await;
}
