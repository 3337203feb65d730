-- Refuses a tunnel unless the peer's gateway confirms that its Pod is in the wanted group (envoy_hop.py).
--
-- A gateway of release 0.8 ignores the group, and takes any Pod. The caller sends nothing before this answer.

function envoy_on_response(handle)
  local headers = handle:headers()
  if headers:get(GROUP_HEADER) == ROUTE_CHOOSES then return end -- it may come before our peerd hears of the change
  local chosen = "," .. (headers:get(GROUP_HEADER) or "") .. ","
  for term in (handle:metadata():get(GROUP_HEADER) or ""):gmatch("[^,]+") do
    if not chosen:find("," .. term .. ",", 1, true) then headers:replace(":status", "503") end
  end
end
