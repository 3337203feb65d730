-- Runs when Envoy loads the rules for open tunnels, and writes them into a file (open_tunnels.py).
--
-- The first line has their version, and the time when this replica first saw the current drain.

local function write()
  local version, since
  local old = io.open(RULES_FILE)
  if old then
    version, since = (old:read("*l") or ""):match("^(%S+) (%d*)$")
    old:close()
  end
  if version == VERSION then return end
  since = RULES:find("^grace ") and (tonumber(since) or os.time()) or ""
  -- Each thread of Envoy runs this, so each needs a name of its own.
  local name = RULES_FILE .. ("%p"):format(_G)
  local new = assert(io.open(name, "w"))
  local written = new:write(VERSION, " ", since, "\n", RULES)
  if not (new:close() and written and os.rename(name, RULES_FILE)) then
    os.remove(name)
    error("cannot write " .. name)
  end
end

local ok, problem = pcall(write)
if not ok then io.stderr:write("open tunnels keep their old rules: ", problem, "\n") end
