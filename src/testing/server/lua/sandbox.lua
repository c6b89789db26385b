-- Builds the global variables of scripts, which they cannot change. Returns the table behind them.
local redis, cjson, text_of, note_missing = ...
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
local names = "assert collectgarbage coroutine error gcinfo getmetatable ipairs load loadstring " ..
    "math next pairs rawequal rawget rawset select setmetatable string table tonumber tostring " ..
    "type unpack xpcall"
for name in names:gmatch("%S+") do
    local value = library[name]
    globals[name] = type(value) == "table" and read_only(value) or value
end

local pcall = pcall
local function results(succeeded, ...)
    if succeeded then return true, ... end
    return false, text_of((...))
end
function globals.pcall(...) return results(pcall(...)) end

setmetatable(globals, {
    __index = function(_, name)
        if is_missing[name] then note_missing(name) end
        local problem = "Script attempted to access nonexistent global variable '%s'"
        error(problem:format(tostring(name)), 2)
    end,
})
globals._G = read_only(globals)
return globals
