-- Builds the global variables of scripts, which they cannot change. Returns the table behind them.
local redis, text_of = ...
local library = _G

local function read_only(content)
    return setmetatable({}, {
        __index = content,
        __newindex = function() error("Attempt to modify a readonly table", 2) end,
        __metatable = false,
    })
end

local globals = { redis = read_only(redis), _VERSION = _VERSION }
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
        local problem = "Script attempted to access nonexistent global variable '%s'"
        error(problem:format(tostring(name)), 2)
    end,
})
globals._G = read_only(globals)
return globals
