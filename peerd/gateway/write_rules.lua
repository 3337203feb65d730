-- Runs when Envoy loads the rules for open tunnels, and writes them into a file (open_tunnels.py).
--
-- The first line has their version, and the time when this replica first saw the current drain.

-- When a peer's Pods return, its waypoint may learn that after us. So it may enter ours a little longer.
local RETURN_SECONDS = 5
local CIRCLE = "(circle/(" .. PAST_WAYPOINT:gsub("%p", "%%%0") .. "%S+)/(%x+)) \n"

-- Gives each rule against a circle the time from which it holds, and a mark if it follows a grant.
local function with_times(old_text)
  local old = {}
  for key, value in (old_text or ""):gmatch("(%S+) (%S*)\n") do old[key] = value end
  return (RULES:gsub(CIRCLE, function(key, grant, issuer)
    local mark = (old[grant] or ""):find(issuer, 1, true) and ",after-grant" or ""
    return ("%s %s\n"):format(key, old[key] or old_text and (os.time() + RETURN_SECONDS) .. mark or 0)
  end))
end

-- A peer relies on our refusal of a foreign waypoint. It needs time to take its Envoys away when that ends.
local WITHDRAW_SECONDS = 10

-- Returns the old rules against foreign waypoints that are gone but still hold, each with the time of its end.
local function withdrawn_refusals(old_text)
  local current, lines, now = {}, {}, os.time()
  for key in RULES:gmatch("(%S+) %S*\n") do current[key] = true end
  for key, value in (old_text or ""):gmatch("(%S+) (%S*)\n") do
    local ends = key:find("^foreign/") and not current[key] and (tonumber(value) or now + WITHDRAW_SECONDS)
    if ends and now < ends then lines[#lines + 1] = ("%s %d\n"):format(key, ends) end
  end
  return table.concat(lines)
end

local function write()
  local version, since, old_text
  local old = io.open(RULES_FILE)
  if old then
    version, since = (old:read("*l") or ""):match("^(%S+) (%d*)$")
    old_text = old:read("*a")
    old:close()
  end
  if version == VERSION then return end
  since = RULES:find("^grace ") and (tonumber(since) or os.time()) or ""
  -- Each thread of Envoy runs this, so each needs a name of its own.
  local name = RULES_FILE .. ("%p"):format(_G)
  local new = assert(io.open(name, "w"))
  local written = new:write(VERSION, " ", since, "\n", with_times(old_text), withdrawn_refusals(old_text))
  if not (new:close() and written and os.rename(name, RULES_FILE)) then
    os.remove(name)
    error("cannot write " .. name)
  end
end

local ok, problem = pcall(write)
if not ok then io.stderr:write("open tunnels keep their old rules: ", problem, "\n") end
