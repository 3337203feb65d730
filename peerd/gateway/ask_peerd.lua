-- Lets a request wait for peerd (unknown_cas.py), because its CA may be a new one.
--
-- ASK_METHOD says whose CAs peerd admits: those of linked clusters, or for the local hop only our own.

local REFUSAL_SECONDS = 10 -- for so long, peerd is not asked again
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
