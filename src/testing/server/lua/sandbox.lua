-- Builds the global variables of scripts, which they cannot change. Returns the table behind them.
local redis, cjson, text_of, note_missing, check_limit = ...
local library = _G

local function read_only(content)
    return setmetatable({}, {
        __index = content,
        __newindex = function() error("Attempt to modify a readonly table", 2) end,
        __metatable = false,
    })
end

-- Any unknown field may be one that a real server has.
local function incomplete(name, content)
    local function missing(_, field) note_missing(name .. "." .. tostring(field)) end
    return read_only(setmetatable(content, { __index = missing }))
end

-- The global variables of some version of Redis or Valkey that are missing here.
local is_missing = { bit = true, cmsgpack = true, os = true, server = true, struct = true }

local globals = {
    redis = incomplete("redis", redis),
    cjson = incomplete("cjson", cjson),
    _VERSION = _VERSION,
}
local names = "assert collectgarbage coroutine error gcinfo getmetatable ipairs math next pairs " ..
    "rawequal rawget rawset select setmetatable string table tonumber tostring type unpack"
for name in names:gmatch("%S+") do
    local value = library[name]
    globals[name] = type(value) == "table" and read_only(value) or value
end

-- No script may catch the error that ends it for running too long.
local function within_limit(...)
    check_limit()
    return ...
end

local pcall, xpcall, resume = pcall, xpcall, coroutine.resume
local function results(succeeded, ...)
    if succeeded then return true, ... end
    return false, text_of((...))
end
function globals.pcall(...) return results(within_limit(pcall(...))) end
function globals.xpcall(...) return within_limit(xpcall(...)) end
function coroutine.resume(...) return within_limit(resume(...)) end

-- Lua does not verify bytecode, so that could corrupt the memory of the process. Redis refuses it too.
local loadstring, concat = loadstring, table.concat
local function load_text(text, ...)
    if type(text) == "string" and text:byte(1) == 27 then return nil, "bytecode is not allowed" end
    return loadstring(text, ...)
end
globals.loadstring = load_text
function globals.load(read, ...)
    local pieces = {}
    for piece in read do
        if piece == "" then break end
        pieces[#pieces + 1] = piece
    end
    return load_text(concat(pieces), ...)
end

setmetatable(globals, {
    __index = function(_, name)
        if is_missing[name] then note_missing(name) end
        local problem = "Script attempted to access nonexistent global variable '%s'"
        error(problem:format(tostring(name)), 2)
    end,
})
globals._G = read_only(globals)
return globals
