-- Says whether an open connection of a sidecar may go on (open_tunnels.py). It follows read_rules.lua.

function envoy_match(connection)
  local opened, port, host = connection:match("^(%d+) outbound_%.(%d+)_%._%.(.+)$")
  if not opened then return false end
  local now, authority = os.time(), host .. ":" .. port
  if math.abs(now - opened) < NEW_SECONDS then return true end
  local rules = current_rules(now)
  -- The gateway sees no certificate here, so a name for chosen clusters is closed to all sidecars.
  local is_closed = rules.no_sidecars or rules["withdrawn/" .. authority] or rules["chosen/" .. authority]
  return not (is_closed or is_drained(rules, tonumber(opened), now))
end
