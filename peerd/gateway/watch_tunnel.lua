-- Ends an open HBONE tunnel when its caller has lost the right to it (open_tunnels.py).
--
-- It follows caller_issuer.lua and read_rules.lua.

-- A script cannot reset a stream. But each tunnel carries TLS, and the Pod closes that at the first bad record.
local BAD_RECORD = ("\0"):rep(2 ^ 15) -- longer than the rest of any record that has begun

-- A peer's waypoint may go past ours if the rules list its identity and its CA (past_waypoints.py).
local function may_pass_waypoint(handle, rules, authority)
  local identity = handle:streamInfo():downstreamSslConnection():uriSanPeerCertificate()[1]
  local issuers = identity and rules[PAST_WAYPOINT .. authority .. "/" .. identity]
  return issuers ~= nil and issuers:find(issuer_of(handle), 1, true) ~= nil
end

local function reason_to_end(handle, tunnel, now)
  local rules = current_rules(now)
  for serial in tunnel.serials:gmatch("%x+") do
    if rules["revoked/" .. serial] then return "revoked" end
  end
  if DIRECTION ~= "inbound" then return end -- the gateway of the other cluster judges the rest
  if rules["withdrawn/" .. tunnel.authority] then return "not-exported" end
  local issuers = rules[rules["chosen/" .. tunnel.authority] or "importers"]
  if issuers and not issuers:find(issuer_of(handle), 1, true) then return "cluster-not-chosen" end
  -- A waypoint reuses its tunnel, so the old way would last. For other callers, past_waypoint is nil.
  if tunnel.past_waypoint ~= nil and tunnel.past_waypoint ~= may_pass_waypoint(handle, rules, tunnel.authority) then
    return "waypoint-changed"
  end
  if is_drained(rules, tunnel.opened, now) then return "drained" end
end

function envoy_on_request(handle)
  local headers, opened = handle:headers(), os.time()
  local tunnel = { authority = headers:get(":authority"), serials = headers:get(SERIALS_HEADER), opened = opened }
  local age = DIRECTION == "inbound" and current_rules(opened).age
  if age then -- the tunnels of a pool should not all end at once
    headers:replace("x-envoy-upstream-stream-duration-ms", ("%.0f"):format(age * math.random(800, 1000)))
  end
  if DIRECTION == "inbound" and headers:get("x-istio-source") == "waypoint" then
    tunnel.past_waypoint = may_pass_waypoint(handle, current_rules(opened), tunnel.authority)
  end
  if tunnel.past_waypoint then
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "past_waypoint", true)
    headers:replace(CLUSTER_HEADER, PAST_WAYPOINT .. tunnel.authority) -- Envoy then chooses the route again
  end
  local judged, reason = opened, nil
  for chunk in handle:bodyChunks() do
    local now = os.time()
    if reason then
      chunk:setBytes("")
    elseif now ~= judged and (tunnel.past_waypoint or math.abs(now - opened) >= NEW_SECONDS) then
      -- After an error, the reason is its text. So a tunnel that cannot be judged ends too.
      judged, reason = now, select(2, pcall(reason_to_end, handle, tunnel, now))
      if reason then
        chunk:setBytes(BAD_RECORD)
        handle:streamInfo():dynamicMetadata():set(NAMESPACE, "ended", reason)
      end
    end
  end
end
