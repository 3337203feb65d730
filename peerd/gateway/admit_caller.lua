-- Admits a caller whose CA is listed in the route's metadata (envoy_routes.py). It follows caller_issuer.lua.
--
-- The request starts on a route that refuses it, so an error here admits nobody.

-- The CA may be a peer's new one, so the request waits for peerd (unknown_cas.py). A refusal counts for a while.
local REFUSAL_SECONDS = 10
local refused, refused_since = {}, 0
local function peerd_admits(handle, issuer, authority)
  if os.time() - refused_since >= REFUSAL_SECONDS then refused, refused_since = {}, os.time() end
  local key = issuer .. (handle:metadata():get(authority) or "")
  if refused[key] then return false end
  local headers = {
    [":method"] = "POST",
    [":path"] = ASK_METHOD,
    [":authority"] = XDS_CLUSTER,
    ["content-type"] = "application/grpc",
    [ISSUER_HEADER] = issuer,
    [AUTHORITY_HEADER] = authority,
  }
  local _, body = handle:httpCall(XDS_CLUSTER, headers, nil, ASK_MILLISECONDS)
  if (body or ""):sub(6) == ADMITTED then return true end -- a gRPC message has 5 bytes before it
  refused[key] = true
end

function envoy_on_request(handle)
  local authority, lists = handle:headers():get(":authority"), handle:metadata()
  local issuer = issuer_of(handle)
  local allowed = lists:get(lists:get(authority) or OTHER_NAMES) or ""
  handle:streamInfo():dynamicMetadata():set(NAMESPACE, "issuer", issuer)
  if allowed:find(issuer, 1, true) or peerd_admits(handle, issuer, authority) then
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "allowed", true)
    -- A changed header also makes Envoy choose the route again.
    handle:headers():replace(CLUSTER_HEADER, CHOSEN_CLUSTERS .. authority)
  end
end
