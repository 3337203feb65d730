-- Moves a tunnel whose cluster is a copy for Envoys to a route whose retries leave that copy (envoy_routes.py).
--
-- A dead Pod has the fewest tunnels, so the copy would choose it for each retry too.

function envoy_on_request(handle)
  local chosen = handle:headers():get(CHOSEN_HEADER) or ""
  if chosen:sub(1, #FOR_ENVOYS) ~= FOR_ENVOYS then return end
  handle:streamInfo():dynamicMetadata():set(NAMESPACE, "uses_copy", true)
  handle:clearRouteCache()
end
