-- Admits a caller whose CA is listed in the route's metadata (envoy_routes.py). It follows caller_issuer.lua
-- and ask_peerd.lua. A route without a list, such as that for revoked certificates, admits nobody.
--
-- The request starts on a route that refuses it, so an error here admits nobody.

function envoy_on_request(handle)
  local authority, lists = handle:headers():get(":authority"), handle:metadata()
  local issuer = issuer_of(handle)
  local allowed = lists:get(lists:get(authority) or OTHER_NAMES)
  handle:streamInfo():dynamicMetadata():set(NAMESPACE, "issuer", issuer)
  if allowed and (allowed:find(issuer, 1, true) or peerd_admits(handle, issuer, authority)) then
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "allowed", true)
    -- A changed header also makes Envoy choose the route again.
    handle:headers():replace(CLUSTER_HEADER, CHOSEN_CLUSTERS .. authority)
  end
end
