-- Applies the egress NetworkPolicies of our own Pods to their calls of mixed names (gateway_egress.py).
--
-- It follows caller_issuer.lua. A Pod's ztunnel writes the headers, and only the ztunnel has the Pod's key.

local function is_denied_egress(handle, rules, authority)
  local host, headers = (authority or ""):match("^[^:]*"), handle:headers()
  local only_from = rules["mixed/" .. host]
  if not only_from or headers:get("x-istio-source") then return false end -- Envoys call our Pods directly
  local baggage = "," .. (headers:get("baggage") or "")
  local namespace, workload = baggage:match(",k8s%.namespace%.name=([^,]+)"), ""
  if not namespace or (only_from ~= "" and only_from ~= namespace) then return false end
  for kind, name in baggage:gmatch(",k8s%.(%a+)%.name=([^,]+)") do
    if kind ~= "cluster" and kind ~= "namespace" then workload = name end
  end
  local allowed = rules[rules["egress/" .. namespace .. "/" .. workload] or rules["egress/" .. namespace] or ""]
  if not allowed or allowed:find("," .. host .. ",", 1, true) then return false end
  local is_known, issuer = pcall(issuer_of, handle)
  return not (is_known and rules["peer/" .. issuer])
end

