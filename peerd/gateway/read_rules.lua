-- Judges an open connection by the file that write_rules.lua writes (open_tunnels.py).

-- A new connection was just admitted, perhaps by a configuration that is newer than the file.
local NEW_SECONDS = 5

local rules, first_line, read_at = {}, nil, nil
local function current_rules(now, afresh)
  local file = (afresh or now ~= read_at) and io.open(RULES_FILE)
  read_at = now
  if file then
    local first = file:read("*l")
    if first ~= first_line then
      rules, first_line = { drained_since = tonumber(first:match(" (%d+)$")) }, first
      for key, value in file:read("*a"):gmatch("(%S+) (%S*)\n") do rules[key] = value end
    end
    file:close()
  end
  return rules
end

-- Callers that still come after the grace period have no other cluster to go to, so they may stay.
local function is_drained(rules, opened, now)
  local since = rules.drained_since
  return since and opened <= since + rules.grace and now > math.max(since, opened) + rules.grace
end
