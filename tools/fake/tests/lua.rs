//! Runs scripts on a real Redis server and with the simulated server's interpreter, and compares the replies.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use leasehold::testing::server::{LuaScripts, Options, Server};

/// Each runs with the keys `lock` and `other` and the arguments `token`, `5000` and `x y`.
const SCRIPTS: &[&str] = &[
    // Locks.
    "if redis.call('exists', KEYS[1]) == 0 then
        redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2])
        return 'taken'
     end",
    "return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])",
    "if redis.call('get', KEYS[1]) == ARGV[1] then
        return redis.call('pexpire', KEYS[1], ARGV[2] * 2)
     end
     return 0",
    "local ttl = redis.call('pttl', KEYS[1]) return ttl > 9000 and ttl <= 10000",
    "local n = 0
     for i, key in ipairs(KEYS) do
        if redis.call('get', key) == ARGV[1] then redis.pcall('del', key) n = n + 1 end
     end
     return n",
    "return redis.call('hincrby', KEYS[1], ARGV[1], 1) + redis.call('hlen', KEYS[1])",
    "return redis.call(ARGV[1] and 'hget' or 'get', KEYS[1], ARGV[1])",
    "return redis.call('hgetall', KEYS[1])",
    "return redis.call('get', KEYS[1])",
    "local reply = redis.pcall('get', KEYS[1]) return { reply.err, type(reply.ok), #reply }",
    "redis.replicate_commands() return redis.call('del', KEYS[1], KEYS[2])",
    "return { redis.call('lpush', 'l', 1), redis.call('lpop', 'l'), redis.call('lpop', 'l') }",
    "return redis.call('blpop', 'l', 0)",
    // Values.
    "return { 1, 2.9, -2.9, 'a', true, false, { ok = 'fine' }, { err = 'NO way' } }",
    "return { 1, nil, 3 }",
    "return { a = 1 }",
    "return",
    "return redis.call",
    "return { #KEYS, #ARGV, KEYS[3] == nil, ARGV[3] }",
    "return { type(redis.call('get', 'none')), redis.call('ping').ok, redis.call('echo', 'a') }",
    "redis.call('set', 'n', 0.1) return redis.call('get', 'n')",
    "redis.call('set', 'n', 1e15) return redis.call('get', 'n')",
    "redis.call('set', 'n', 1e17) return redis.call('get', 'n')",
    "redis.call('set', 'n', 10 / 2) return redis.call('incrby', 'n', 2)",
    "return redis.sha1hex('') .. redis.LOG_WARNING",
    "return redis.status_reply('x y')",
    "return redis.error_reply('x')",
    "return redis.error_reply('-MY x')",
    "return redis.error_reply(1)",
    "return redis.log(redis.LOG_NOTICE, 'a', 1)",
    "return { _VERSION, tostring(nil), tonumber('0x10'), #string.rep('a', 3), math.floor(2.5) }",
    "return { select('#', unpack({ 1, 2 })), table.concat({ 1, 2 }, ','), ('a'):upper() }",
    "return coroutine.wrap(function() return redis.call('echo', 'a') end)()",
    "return loadstring('return KEYS[1]')()",
    // Errors.
    "retrn 1",
    "return redis.call()",
    "return redis.call('get')",
    "return redis.call('get', true)",
    "return redis.call('subscribe', 'a')",
    "return redis.pcall('nonsense').err:sub(1, 44)",
    "
     local function set() return redis.call('set', KEYS[1], 1, 'px', 'x') end
     return set()",
    "
     local value = redis.call('get', 'none')
     return value .. 1",
    "local t return t.x",
    "error('x')",
    "error('x', 0)",
    "error({ err = 'MY x' })",
    "error(redis.error_reply('MY x'))",
    "error()",
    "return { pcall(redis.call, 'get') }",
    "return { pcall(error, 'x') }",
    "return { pcall(function() return 1, 2 end) }",
    "return redis.sha1hex()",
    "return redis.log()",
    "return redis.log('a', 'b')",
    "return redis.log(9, 'b')",
    // JSON.
    "return cjson.encode({ 1, 2.5, 'a', true, cjson.null, {}, { a = { false } } })",
    "return cjson.encode({ 0.1, 1e14, 1e15, 123456789012345678, -1e-5, 1 / 3 })",
    r#"return cjson.encode('"\\/\b\f\n\r\t\0\31\127é')"#,
    "return { cjson.encode({ [1] = 1, [4] = 2 }), cjson.encode({ [0] = 1 }), cjson.encode(nil) }",
    "return cjson.encode({ [1] = 1, [11] = 2 })",
    "return cjson.encode({ [true] = 1 })",
    "return cjson.encode(1 / 0)",
    "return { pcall(cjson.encode, type) }",
    r#"local t = cjson.decode(' {"a": [1, -2.5e1, null, true], "b": {"c": "d"}, "e": []} ')
       return { #t.a, t.a[2], t.a[3] == cjson.null, t.a[4], t.b.c, #t.e, cjson.encode(t.a) }"#,
    r#"return cjson.decode([["\u00e9\ud83d\ude00\n\/\u0000"]])"#,
    "return { cjson.decode(ARGV[2]), cjson.decode(7), cjson.null, type(cjson.null) }",
    "return cjson.decode(redis.call('get', 'none'))",
    "return cjson.decode(ARGV[1])",
    r#"local errors = {}
       for i, text in ipairs({ '', '[1,]', '[1 2]', '{1:2}', '{"a" 1}', '{"a":1,}', '{"a":1]',
               '1 true', '"a', '"\\x"', '"\\ud83d"', '"\\u12"', '-', '[1e]', '[', 'nul' }) do
           errors[i] = select(2, pcall(cjson.decode, text))
       end
       return errors"#,
    "cjson.encode = 1",
    // Random numbers.
    "math.randomseed(7) return { math.random(1000), math.random(-9, 9), math.random() * 1e9 }",
    "return math.random(0)",
    "return { redis.acl_check_cmd('get', 'a'), redis.setresp(2) }",
    // The sandbox.
    "return foo",
    "foo = 1",
    "KEYS = 1",
    "redis.call = 1",
    "string.x = 1",
    "KEYS[1] = 'a' return KEYS[1]",
    "return print('x')",
    "return dofile('/etc/passwd')",
    "return io.open('/etc/passwd')",
    "return os.getenv('HOME')",
    "return { pcall(loadstring('return os')) }",
    "return require('os')",
    "return debug.getinfo(1)",
];

fn request(script: &str) -> Vec<u8> {
    let words = ["EVAL", script, "2", "lock", "other", "token", "5000", "x y"];
    let mut request = format!("*{}\r\n", words.len());
    words.iter().for_each(|word| request += &format!("${}\r\n{word}\r\n", word.len()));
    request.into_bytes()
}

/// Sends a request to a real server, followed by one whose reply is known.
fn ask(server: &mut UnixStream, request: &[u8]) -> String {
    const END: &str = "$3\r\nend\r\n";
    server.write_all(&[request, b"ECHO end\r\n"].concat()).unwrap();
    let (mut reply, mut chunk) = (String::new(), [0; 4096]);
    while !reply.ends_with(END) {
        let length = server.read(&mut chunk).unwrap();
        assert_ne!(length, 0, "{reply}");
        reply += std::str::from_utf8(&chunk[..length]).unwrap();
    }
    reply.truncate(reply.len() - END.len());
    reply
}

fn fake() -> Server {
    Server::new(Options { scripts: Box::new(LuaScripts::new(0)), ..Options::default() })
}

fn ask_fake(server: &mut Server, request: &[u8]) -> String {
    let (connection, mut reply) = (server.connect(), Vec::new());
    server.receive(Duration::ZERO, connection, request);
    server.take_output(connection, &mut reply);
    String::from_utf8(reply).unwrap()
}

#[test]
fn scripts_have_the_replies_of_redis() {
    let real = leasehold_tests::Server::start();
    let mut connection = UnixStream::connect(real.socket()).unwrap();
    let mut fake = fake();
    let mut differences = Vec::new();
    for script in SCRIPTS {
        let request = request(script);
        let (expected, reply) = (ask(&mut connection, &request), ask_fake(&mut fake, &request));
        if reply != expected {
            differences.push(format!("{script}\n  redis: {expected:?}\n   here: {reply:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
#[ignore = "slow"]
fn an_endless_script_is_ended() {
    for script in ["while true do end", "while true do pcall(function() while true do end end) end"]
    {
        let reply = ask_fake(&mut fake(), &request(script));
        assert!(reply.starts_with("-ERR this simulated server ends scripts"), "{reply}");
    }
}

#[test]
fn a_script_can_load_text_but_no_bytecode() {
    let ask = |chunk: &str| {
        let script = format!(
            "local chunks = {{ {chunk} }}
            local from_text, from_reader = loadstring(chunks[1]), load(function() return table.remove(chunks) end)
            return (from_text and from_text() or 0) + (from_reader and from_reader() or 0)"
        );
        ask_fake(&mut fake(), &request(&script))
    };
    assert!(ask("'return 7'").starts_with(":14"));
    assert!(ask("string.dump(function() return 7 end)").starts_with(":0"));
}

#[test]
fn an_error_names_the_missing_command() {
    for (words, name) in [("'pfadd', 'k', 'a'", "pfadd"), ("'client', 'pause', 1", "client pause")]
    {
        let reply = ask_fake(&mut fake(), &request(&format!("return redis.call({words})")));
        assert!(reply.starts_with("-ERR Unknown Redis command called from script"), "{reply}");
        assert!(reply.contains(&format!("this simulated server has no '{name}'")), "{reply}");
    }
}
