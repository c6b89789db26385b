//! `cjson.encode` and `cjson.decode`, with the default settings of Redis.
//!
//! Strings are bytes that need not be UTF-8, and scripts can see the errors. So no JSON crate fits.

use mlua::{Lua, Result, Table, Value, Variadic};

use super::super::arguments::is;
use super::super::floats::general;
use super::arguments::{only, type_name, wrong_type};
use super::{MAX_DEPTH, number, raise, too_deep};

pub(super) fn table(lua: &Lua) -> Result<Table> {
    let cjson = lua.create_table()?;
    cjson.raw_set("null", Value::NULL)?;
    let encode = |lua: &Lua, values: Variadic<Value>| {
        let mut out = Vec::new();
        encode(lua, only(lua, &values)?, 0, &mut out)?;
        lua.create_string(out)
    };
    cjson.raw_set("encode", lua.create_function(encode)?)?;
    let decode = |lua: &Lua, values: Variadic<Value>| {
        let text = lua.coerce_string(only(lua, &values)?.clone())?;
        let text = text.ok_or_else(|| wrong_type(lua, &values, 0, "string"))?;
        if matches!(text.as_bytes()[..], [0, _, ..] | [_, 0, ..]) {
            return Err(raise(lua, "JSON parser does not support UTF-16 or UTF-32"));
        }
        let mut parser = Parser { lua, text: &text.as_bytes(), at: 0, start: 0 };
        let first = parser.token()?;
        let value = parser.value(first, 0)?;
        match parser.token()? {
            Token::End => Ok(value),
            other @ (Token::Sign(_) | Token::Scalar(_) | Token::Invalid(_)) => {
                Err(parser.expected("the end", &other))
            }
        }
    };
    cjson.raw_set("decode", lua.create_function(decode)?)?;
    Ok(cjson)
}

/// The letters that follow a backslash, and the bytes that they stand for.
const ESCAPES: [(u8, u8); 8] = [
    (b'"', b'"'),
    (b'\\', b'\\'),
    (b'/', b'/'),
    (b'b', 8),
    (b'f', 12),
    (b'n', b'\n'),
    (b'r', b'\r'),
    (b't', b'\t'),
];

fn encode(lua: &Lua, value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let refuse = |kind: &str, why| Err(raise(lua, &format!("Cannot serialise {kind}: {why}")));
    if let Some(number) = number(value) {
        if !number.is_finite() {
            return refuse("number", "must not be NaN or Inf");
        }
        out.extend(general(number, 14).bytes());
    } else if let Some(text) = value.as_string() {
        encode_string(&text.as_bytes(), out);
    } else if let Some(truth) = value.as_boolean() {
        out.extend(truth.to_string().bytes());
    } else if value.is_nil() || value.is_null() {
        out.extend(b"null");
    } else if let Some(table) = value.as_table() {
        if depth >= MAX_DEPTH {
            return Err(too_deep(lua));
        }
        // The sandbox hides the functions of a library behind an empty table.
        if table.metatable().is_some_and(|it| it.raw_get("is_library").unwrap_or(false)) {
            return refuse("function", "type not supported");
        }
        let pairs = table.pairs().collect::<Result<Vec<(Value, Value)>>>()?;
        let index = |key| number(key).filter(|it| *it >= 1.0 && it.fract() == 0.0);
        let last = pairs.iter().try_fold(0, |last, (key, _)| Some(last.max(index(key)? as usize)));
        // An empty table is an object.
        let last = last.filter(|last| *last > 0);
        if last.is_some_and(|last| last > 10 && last > 2 * pairs.len()) {
            return refuse("table", "excessively sparse array");
        }
        if let Some(last) = last {
            for at in 1..=last {
                out.push(if at == 1 { b'[' } else { b',' });
                encode(lua, &table.raw_get(at)?, depth + 1, out)?;
            }
            out.push(b']');
            return Ok(());
        }
        out.push(b'{');
        for (at, (key, value)) in pairs.iter().enumerate() {
            out.extend((at > 0).then_some(b','));
            match (key.as_string(), number(key)) {
                (Some(text), _) => encode_string(&text.as_bytes(), out),
                (_, Some(_)) => {
                    out.push(b'"');
                    encode(lua, key, depth, out)?;
                    out.push(b'"');
                }
                _ => return refuse(type_name(key), "table key must be a number or string"),
            }
            out.push(b':');
            encode(lua, value, depth + 1, out)?;
        }
        out.push(b'}');
    } else {
        return refuse(value.type_name(), "type not supported");
    }
    Ok(())
}

fn encode_string(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for &byte in text {
        match ESCAPES.iter().find(|(_, meaning)| *meaning == byte) {
            Some((letter, _)) => out.extend([b'\\', *letter]),
            None if byte.is_ascii_control() => out.extend(format!("\\u{byte:04x}").bytes()),
            None => out.push(byte),
        }
    }
    out.push(b'"');
}

/// Unlike JSON, cjson also has numbers such as `Infinity`, `NaN`, `+1` and `0x10`.
fn begins_number(text: &[u8]) -> bool {
    matches!(text, [b'-' | b'+' | b'0'..=b'9', ..])
        || text.get(..3).is_some_and(|word| is(word, "inf") || is(word, "nan"))
}

enum Token {
    /// A bracket, a brace, a colon or a comma.
    Sign(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

struct Parser<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
    /// Where the last token began, or where it became invalid.
    start: usize,
}

impl Parser<'_> {
    /// Parses the value that begins with the token `first`.
    fn value(&mut self, first: Token, depth: usize) -> Result<Value> {
        let (closing, expected) = match first {
            Token::Scalar(value) => return Ok(value),
            Token::Sign(b'[') => (b']', "comma or array end"),
            Token::Sign(b'{') => (b'}', "comma or object end"),
            Token::Sign(_) | Token::End | Token::Invalid(_) => {
                return Err(self.expected("value", &first));
            }
        };
        if depth >= MAX_DEPTH {
            return Err(too_deep(self.lua));
        }
        let table = self.lua.create_table()?;
        let is = |token: &Token, wanted| matches!(token, Token::Sign(sign) if *sign == wanted);
        let mut token = self.token()?;
        let mut is_closed = is(&token, closing);
        while !is_closed {
            if closing == b']' {
                table.raw_push(self.value(token, depth + 1)?)?;
            } else {
                let Token::Scalar(key @ Value::String(_)) = token else {
                    return Err(self.expected("object key string", &token));
                };
                let colon = self.token()?;
                if !is(&colon, b':') {
                    return Err(self.expected("colon", &colon));
                }
                let first = self.token()?;
                table.raw_set(key, self.value(first, depth + 1)?)?;
            }
            token = self.token()?;
            is_closed = is(&token, closing);
            if is(&token, b',') {
                token = self.token()?;
            } else if !is_closed {
                return Err(self.expected(expected, &token));
            }
        }
        Ok(Value::Table(table))
    }

    fn token(&mut self) -> Result<Token> {
        self.at += self.text[self.at..].iter().take_while(|it| b" \t\r\n".contains(it)).count();
        self.start = self.at;
        let rest = &self.text[self.at..];
        let scalar = |length, value| (length, Token::Scalar(value));
        let (length, token) = match rest {
            [] | [0, ..] => (0, Token::End),
            [b'"', ..] => return self.string(),
            [sign @ (b'[' | b']' | b'{' | b'}' | b':' | b','), ..] => (1, Token::Sign(*sign)),
            _ if rest.starts_with(b"true") => scalar(4, Value::Boolean(true)),
            _ if rest.starts_with(b"false") => scalar(5, Value::Boolean(false)),
            _ if rest.starts_with(b"null") => scalar(4, Value::NULL),
            _ if begins_number(rest) => {
                let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
                let digits = rest.iter().take_while(is_part).count();
                // Lua reads numbers with `strtod` of C, as cjson does.
                let parse = |length| {
                    let text = Value::String(self.lua.create_string(&rest[..length]).ok()?);
                    let number = self.lua.coerce_number(text).ok()??;
                    Some(scalar(length, Value::Number(number)))
                };
                (1..=digits).rev().find_map(parse).unwrap_or((0, Token::Invalid("invalid number")))
            }
            _ => (0, Token::Invalid("invalid token")),
        };
        self.at += length;
        Ok(token)
    }

    fn string(&mut self) -> Result<Token> {
        let mut out = Vec::new();
        self.at += 1;
        let problem = loop {
            self.at += match self.text[self.at..] {
                [] | [0, ..] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Scalar(Value::String(self.lua.create_string(out)?)));
                }
                [b'\\', b'u', ..] => {
                    let Some(sign) = self.unicode() else { break "invalid unicode escape code" };
                    out.extend(sign.encode_utf8(&mut [0; 4]).bytes());
                    6 * sign.len_utf16()
                }
                [b'\\', ref rest @ ..] => {
                    let escape = ESCAPES.iter().find(|(letter, _)| rest.first() == Some(letter));
                    let Some((_, meaning)) = escape else { break "invalid escape code" };
                    out.push(*meaning);
                    2
                }
                [byte, ..] => {
                    out.push(byte);
                    1
                }
            };
        };
        self.start = self.at;
        Ok(Token::Invalid(problem))
    }

    /// The character of the next `\uXXXX`, or of the next two if they are a surrogate pair.
    fn unicode(&self) -> Option<char> {
        let units = self.text[self.at..].as_chunks::<6>().0.iter().map_while(|escape| {
            let digits = escape.strip_prefix(b"\\u").filter(|it| !it.starts_with(b"+"))?;
            u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
        });
        char::decode_utf16(units).next()?.ok()
    }

    fn expected(&self, expected: &str, found: &Token) -> mlua::Error {
        let found = match found {
            Token::Sign(b'[') => "T_ARR_BEGIN",
            Token::Sign(b']') => "T_ARR_END",
            Token::Sign(b'{') => "T_OBJ_BEGIN",
            Token::Sign(b'}') => "T_OBJ_END",
            Token::Sign(b':') => "T_COLON",
            Token::Sign(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(problem) => problem,
        };
        let at = self.start + 1;
        raise(self.lua, &format!("Expected {expected} but found {found} at character {at}"))
    }
}
