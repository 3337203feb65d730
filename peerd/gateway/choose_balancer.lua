-- Chooses how a tunnel of a peer's waypoint or ingress gateway gets its Pod (envoy_routes.py).
--
-- Envoys keep their tunnels open, so a new one should go to the Pod that has the fewest. But tunnels that end
-- soon would then all go to a new or failing Pod. So Pods take turns while tunnels end as fast as they open.

local WINDOW_SECONDS = 10
local MAY_END = 3 -- in one window, for one name and one worker

local window, seen = nil, {}

function envoy_on_route(handle)
  local round_robin = handle:headers():get(NAME_HEADER)
  local least_request = FOR_ENVOYS .. round_robin
  local cluster = handle:getCluster(least_request)
  if not cluster then return round_robin end
  -- In a rollback, Envoy gets the older clusters before the older routes. Then only the copy knows the groups.
  if handle:headers():get(GROUP_HEADER) then return least_request end

  local now, open = math.floor(os.time() / WINDOW_SECONDS), cluster:numConnections()
  if now ~= window then window, seen = now, {} end
  local name = seen[round_robin] or { ended = 0, open = -1 }
  if open <= name.open then name.ended = name.ended + 1 end -- a tunnel has ended since the last one opened
  seen[round_robin], name.open = name, open
  return name.ended > MAY_END and round_robin or least_request
end
