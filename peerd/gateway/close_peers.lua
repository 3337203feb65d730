-- Tells the routes for subsets which peers the caller's egress NetworkPolicies forbid (subsets/egress.py).
--
-- It runs on the route that admits callers. It replaces whatever the caller has sent in its header.

function envoy_on_request(handle)
  local headers, refusals = handle:headers(), handle:metadata()
  local namespace, account = (headers:get(IDENTITY_HEADER) or ""):match("^spiffe://[^/,]+/ns/([^/,]+)/sa/([^,]+),")
  local closed = namespace and (refusals:get(namespace .. "/" .. account) or refusals:get(namespace))
  headers:replace(CLOSED_HEADER, closed or ",")
end
