-- Builds the global variables of scripts, which they cannot change. Returns the table behind them.
local redis, cjson, value_of, note_missing, check_limit = ...
local library = _G

-- Redis has changed Lua to make tables read-only. Here an empty table stands in for each library.
local content_of = {}
local function read_only(content)
    local proxy = setmetatable({}, {
        __index = content,
        __newindex = function() error("Attempt to modify a readonly table", 2) end,
        __metatable = false,
        is_library = true,
    })
    content_of[proxy] = content
    return proxy
end

local function refuse(name)
    note_missing(name)
    error("this simulated server lacks " .. name, 0)
end

-- Any unknown field may be one that a real server has.
local function incomplete(name, content)
    local function missing(_, field) note_missing(name .. "." .. tostring(field)) end
    return read_only(setmetatable(content, { __index = missing }))
end

-- The global variables of some version of Redis or Valkey that are missing here.
local is_missing = {}
for name in ("__redis__err__handler bit cmsgpack gcinfo os server struct"):gmatch("%S+") do
    is_missing[name] = true
end

local globals = {
    redis = incomplete("redis", redis),
    cjson = incomplete("cjson", cjson),
    _VERSION = _VERSION,
}
local names = "assert collectgarbage coroutine error getmetatable ipairs loadstring math next " ..
    "pairs rawequal rawget rawset select setmetatable string table tonumber tostring type unpack xpcall"
for name in names:gmatch("%S+") do
    local value = library[name]
    globals[name] = type(value) == "table" and read_only(value) or value
end

-- Makes an error that names a line of this file name the line of the script, and the function `name`.
local function blame_script(name, succeeded, ...)
    if succeeded then return ... end
    local problem = type((...)) == "string" and (...):match("^sandbox:%d+: (.*)")
    if not problem then error((...), 0) end
    error(problem:gsub("'original'", "'" .. name .. "'"), 3)
end

-- Replaces a function of Lua with `replacement`, which gets the original before the arguments.
local function replace(owner, name, replacement)
    local original = owner[name]
    owner[name] = function(...) return blame_script(name, pcall(replacement, original, ...)) end
end

-- These would see or change the empty table in place of a library.
local function refuse_libraries(owner, functions)
    for name in functions:gmatch("%S+") do
        replace(owner, name, function(original, ...)
            if content_of[(...)] then refuse(name .. " on a library") end
            return original(...)
        end)
    end
end
refuse_libraries(globals, "next rawget rawset setmetatable")
refuse_libraries(table, "foreach insert")

replace(globals, "getmetatable", function(original, ...)
    if content_of[(...)] or type((...)) == "string" then refuse("getmetatable on a library or a string") end
    return original(...)
end)

-- Redis lists other names, in another order. The comparison with Redis needs the list all the same.
replace(globals, "pairs", function(original, ...)
    local content = content_of[(...)]
    if not content then return original(...) end
    note_missing("pairs on a library")
    return function(_, name) return next(content, name) end
end)

-- The options tell or tune the use of memory, which differs from that of Redis.
replace(globals, "collectgarbage", function(original, ...)
    if (...) ~= nil and (...) ~= "collect" then refuse("collectgarbage with an option") end
    return original(...)
end)

-- Passes on the results of a function that catches errors.
local function caught(succeeded, ...)
    -- No script may catch the error that ends it for running too long.
    check_limit()
    if succeeded then return succeeded, ... end
    return succeeded, value_of((...))
end

-- The `pcall` of Redis returns the text of an error in place of its table.
local function with_text(succeeded, ...)
    if succeeded or type((...)) ~= "table" then return succeeded, ... end
    local text = (...).err
    if type(text) == "string" or type(text) == "number" then return false, text end
    return false, (...), text
end
function globals.pcall(...)
    -- Without arguments, Redis calls the `true` that it has prepared as the first result.
    if select("#", ...) == 0 then return pcall(true) end
    return with_text(caught(pcall(...)))
end

replace(globals, "xpcall", function(original, ...)
    if select("#", ...) < 2 then error("bad argument #2 to 'xpcall' (value expected)") end
    local run, handle = ...
    if type(handle) ~= "function" then return caught(original(run, handle)) end
    return caught(original(run, function(problem)
        check_limit()
        return handle(value_of(problem))
    end))
end)
replace(coroutine, "resume", function(original, ...) return caught(original(...)) end)

-- Lua does not verify bytecode, so that could corrupt the memory of the process. Redis refuses it too.
local NO_BYTECODE = "bytecode is not allowed"
local function is_bytecode(text) return type(text) == "string" and text:byte(1) == 27 end
replace(globals, "loadstring", function(original, ...)
    if is_bytecode((...)) then return nil, NO_BYTECODE end
    return original(...)
end)
local function try_load(...) return load(...) end
local is_name = { ["nil"] = true, number = true, string = true }
-- Not within `replace`, since an error of `read` must reach the handler of the script's `xpcall`.
function globals.load(...)
    local read, name = ...
    if type(read) ~= "function" or not is_name[type(name)] then
        return blame_script("load", pcall(try_load, ...))
    end
    local is_first = true
    return caught(load(function()
        local piece = read()
        if is_first and is_bytecode(piece) then error(NO_BYTECODE, 0) end
        is_first = false
        return piece
    end, name))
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
