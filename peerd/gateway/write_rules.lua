-- Runs when Envoy loads a table of rules for open tunnels (open_tunnels.py). It saves the table, and joins all
-- tables into one file if they fit together.
--
-- The first line of that file has their version, and the time when this replica first saw the current drain.

-- When a peer's Pods return, its waypoint may learn that after us. So it may enter ours a little longer.
local RETURN_SECONDS = 5
local CIRCLE = "(circle/(" .. PAST_WAYPOINT:gsub("%p", "%%%0") .. "%S+)/(%x+)) \n"

-- Gives each rule against a circle the time from which it holds, and a mark if it follows a grant.
local function with_times(text, old_text)
  if not text:find("circle/", 1, true) then return text end
  local old = {}
  for key, value in (old_text or ""):gmatch("(%S+) (%S*)\n") do old[key] = value end
  return (text:gsub(CIRCLE, function(key, grant, issuer)
    local mark = (old[grant] or ""):find(issuer, 1, true) and ",after-grant" or ""
    return ("%s %s\n"):format(key, old[key] or old_text and (os.time() + RETURN_SECONDS) .. mark or 0)
  end))
end

-- A peer relies on our refusal of a foreign waypoint. It needs time to take its Envoys away when that ends.
local WITHDRAW_SECONDS = 10

-- Returns the old rules against foreign waypoints that are gone but still hold, each with the time of its end.
local function withdrawn_refusals(text, old_text)
  if not (old_text or ""):find("foreign/", 1, true) then return "" end
  local current, lines, now = {}, {}, os.time()
  for key in text:gmatch("(%S+) %S*\n") do current[key] = true end
  for key, value in old_text:gmatch("(%S+) (%S*)\n") do
    local ends = key:find("^foreign/") and not current[key] and (tonumber(value) or now + WITHDRAW_SECONDS)
    if ends and now < ends then lines[#lines + 1] = ("%s %d\n"):format(key, ends) end
  end
  return table.concat(lines)
end

-- Returns the first line of a file, and the rest if that is wanted.
local function read(name, wants_rest)
  local file = io.open(name)
  if not file then return "" end
  local first, rest = file:read("*l") or "", wants_rest and file:read("*a")
  file:close()
  return first, rest
end

local function write(name, ...)
  local own = name .. ("%p"):format(_G) -- each thread of Envoy runs this, so each needs a name of its own
  local new = assert(io.open(own, "w"))
  local written = new:write(...)
  if not (new:close() and written and os.rename(own, name)) then
    os.remove(own)
    error("cannot write " .. own)
  end
end

local function file_of(table_name) return table_name .. ".table" end

-- Returns whether it has written the file.
local function join()
  local version, main = read(file_of(RULES_FILE), true)
  if not main or read(RULES_FILE):match("^%S+") == version then return false end
  local texts = { main }
  for _, wants_rest in ipairs({ false, true }) do -- the first round is cheap, and finds a missing part
    for name, wanted in ("\n" .. main):gmatch("\npart/(%S+) (%S+)") do
      local has, rest = read(file_of(name), wants_rest)
      if has ~= wanted then return false end
      texts[#texts + 1] = rest or nil
    end
  end
  local text, first, old_text = table.concat(texts), read(RULES_FILE, true)
  local since = main:find("^grace ") and (tonumber(first:match(" (%d+)$")) or os.time()) or ""
  write(RULES_FILE, version, " ", since, "\n", with_times(text, old_text), withdrawn_refusals(text, old_text))
  return true
end

-- Workers run this later than the main thread, and would bring old rules back for a moment. Only Linux tells.
local function is_worker()
  local thread = read("/proc/thread-self/stat"):match("^%d+")
  return thread and thread ~= read("/proc/self/stat"):match("^%d+")
end

local ok, problem = pcall(function()
  if is_worker() then return end
  if read(file_of(TABLE)) ~= VERSION then write(file_of(TABLE), VERSION, "\n", RULES) end
  while join() do end -- another thread may have saved a newer table meanwhile
end)
collectgarbage() -- nothing else runs here that would free the texts
if not ok then io.stderr:write("open tunnels keep their old rules: ", problem, "\n") end
