//! Compares everything that a script can reach in Lua. Both servers list their global variables and
//! the fields of their libraries, so no function can be forgotten.

use proptest::strategy::ValueTree;

use super::data::{Tree, agree, redis_7_0};
use super::*;

/// The number of random calls of each function, besides all those with at most one argument.
const CALLS: u64 = 200;

/// What the simulated server refuses by name. A library stands for all its fields.
const MISSING: &str = "__redis__err__handler bit cmsgpack gcinfo struct cjson._NAME cjson._VERSION \
     cjson.decode_invalid_numbers cjson.decode_max_depth cjson.encode_invalid_numbers \
     cjson.encode_keep_buffer cjson.encode_max_depth cjson.encode_number_precision \
     cjson.encode_sparse_array cjson.new redis.REDIS_VERSION_NUM redis.REPL_ALL redis.REPL_AOF \
     redis.REPL_NONE redis.REPL_REPLICA redis.REPL_SLAVE redis.breakpoint redis.debug redis.set_repl";

/// The functions that may refuse other arguments than a library.
const INCOMPLETE: &str = "collectgarbage getmetatable redis.acl_check_cmd redis.call redis.pcall";

const LIST_NAMES: &str = "local names = {}
    for name, value in pairs(_G) do
        names[#names + 1] = name
        if type(value) == 'table' and name ~= '_G' then
            for field in pairs(value) do names[#names + 1] = name .. '.' .. field end
        end
    end
    return names";

/// Defines `show`, which writes values in ASCII and without their addresses.
const SHOW: &str = r"local function show(...)
        local parts = {}
        for at = 1, select('#', ...) do
            local value = select(at, ...)
            local text = type(value) == 'number' and ('%.17g'):format(value) or tostring(value)
            if type(value) == 'table' and value ~= math then
                local fields = {}
                for name, field in pairs(value) do
                    local is_cycle = name == value or field == value
                    fields[#fields + 1] = is_cycle and 'itself' or show(name, field)
                end
                table.sort(fields)
                text = '{' .. table.concat(fields, '; ') .. '}'
            end
            text = text:gsub(': 0x%x+', ''):gsub('%-nan', 'nan'):gsub('[\128-\255]', string.byte)
            parts[at] = type(value) .. ' ' .. text
        end
        return table.concat(parts, ', ')
    end";

/// Arguments. No number is so large that C leaves its conversion to an integer undefined.
const VALUES: &[&str] = &[
    "nil",
    "true",
    "0",
    "1",
    "2",
    "-1",
    "2.5",
    "''",
    "'2'",
    "'echo'",
    "'%s (.)'",
    "'return 1'",
    r"'-a\0 b'",
    r"'A b\r\n'",
    "list",
    "{}",
    "{ err = 'MY x' }",
    "math",
    "cjson.null",
    "function(...) return ... end",
    "function() redis.call('get') end",
    "coroutine.create(function(...) return ... end)",
];

/// Pieces of texts for `cjson.decode`, separated by spaces.
const JSON: &str = r#"[ ] { } , : " "a" {"a": [1, 1 0 - + . e E5 0x f Infinity inf NaN null true \032 \000 \\ \\u00e9 \255"#;

/// Ways to catch an error of the function `fail`.
const CATCHERS: [&str; 5] = [
    "pcall(fail)",
    "xpcall(fail, show)",
    "coroutine.resume(coroutine.create(fail))",
    "load(fail)",
    "error(select(2, xpcall(fail, function(e) return e end)))",
];

const FAILURES: [&str; 9] = [
    "redis.call('incrby', 'a', 'x')",
    "redis.call()",
    "redis.sha1hex()",
    "cjson.decode('x')",
    "cjson.encode({ [1 / 0] = 1 })",
    "math.random(0)",
    "pairs()",
    "error('x')",
    "error({ 1 })",
];

/// Random lists of words.
fn samples(
    words: &[&'static str],
    lengths: std::ops::Range<usize>,
    count: u64,
    runner: &mut TestRunner,
) -> Vec<Vec<&'static str>> {
    let list = vec(prop::sample::select(words.to_vec()), lengths);
    (0..sequence_count(count)).map(|_| list.new_tree(runner).unwrap().current()).collect()
}

impl Run<'_> {
    /// Returns the replies of the simulated and the real server, and what the first has refused.
    fn eval(&mut self, script: &str) -> ([Tree; 2], Vec<String>) {
        let replies = self.ask(0, &["EVAL", script, "0"]);
        (replies, self.simulated.take_refusals().into_iter().map(|it| it.missing).collect())
    }

    /// How the servers differ in the values or the error of an expression, or in what it does to `list`.
    fn difference(&mut self, expression: &str, may_refuse: bool) -> Option<String> {
        let (replies, refused) = self.eval(&format!(
            "{SHOW} local list = {{ 3, 1, 2 }} math.randomseed(1)
             local function run() return show({expression}) end
             return {{ show(xpcall(run, show)), show(list) }}"
        ));
        assert!(!replies[1].1.is_empty(), "{expression} did not run: {replies:?}");
        let why = match refused.first() {
            None => agree(replies).err()?,
            Some(name) if may_refuse || name.ends_with(" on a library") => return None,
            Some(name) => format!("{name} is refused"),
        };
        Some(format!("{expression}: {why}"))
    }
}

mod lua_functions_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let Some(mut real) = redis_7_0() else { return };
        let (mut run, mut runner) = (Run::for_data(&mut real), runner(CALLS));
        let (lists, _) = run.eval(LIST_NAMES);
        assert!(lists.iter().all(|list| list.1.len() > 100), "{lists:?}");
        let names = lists.iter().flat_map(|list| &list.1).map(|it| it.0.lines().nth(1).unwrap());
        let mut differences = Vec::new();
        for name in BTreeSet::from_iter(names) {
            let (types, refused) = run.eval(&format!("return type({name})"));
            let library = name.split('.').next().unwrap();
            let missing = MISSING.split(' ').find(|it| [name, library].contains(it));
            assert_eq!(refused, missing.as_slice(), "{name}");
            if missing.is_some() {
                continue;
            }
            assert_eq!(types[0], types[1], "{name}");
            if types[0].0.contains("function") {
                let may_refuse = INCOMPLETE.split(' ').any(|it| it == name);
                let mut calls = vec![Vec::new()];
                calls.extend(VALUES.iter().map(|value| vec![*value]));
                calls.extend(samples(VALUES, 2..4, CALLS, &mut runner));
                differences.extend(calls.iter().find_map(|arguments| {
                    run.difference(&format!("{name}({})", arguments.join(", ")), may_refuse)
                }));
            } else {
                differences.extend(run.difference(name, false));
            }
        }
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    }
}

mod json_and_caught_errors_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let Some(mut real) = redis_7_0() else { return };
        let mut run = Run::for_data(&mut real);
        let texts = samples(&Vec::from_iter(JSON.split(' ')), 1..5, 5_000, &mut runner(CALLS));
        let decoded = texts.iter().map(|text| format!("cjson.decode('{}')", text.concat()));
        let caught = FAILURES.iter().flat_map(|failure| {
            CATCHERS.map(|catcher| catcher.replace("fail", &format!("function() {failure} end")))
        });
        let differences = Vec::from_iter(
            caught.chain(decoded).filter_map(|it| run.difference(&it, false)).take(20),
        );
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    }
}
