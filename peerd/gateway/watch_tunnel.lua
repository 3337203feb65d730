-- Ends an open HBONE tunnel when its caller has lost the right to it (open_tunnels.py).
--
-- It follows caller_issuer.lua, read_rules.lua and local_egress.lua.

-- A script cannot reset a stream. But each tunnel carries TLS, and the Pod closes that at the first bad record.
local BAD_RECORD = ("\0"):rep(2 ^ 15) -- longer than the rest of any record that has begun

-- A rule against a foreign waypoint has the time of its end, once peerd has removed it (write_rules.lua).
local function is_foreign(rules, key, now)
  local ends = rules["foreign/" .. key]
  return ends == "" or (ends and now < tonumber(ends))
end

-- What happens to a tunnel of a peer's waypoint, by its identity and its CA (past_waypoints.py).
-- A local hop shows its own certificate, and names the waypoint. Nobody else may name one.
local PASSES, ENTERS, HIDES_CALLERS, MAY_CIRCLE, TO_GROUP, BY_ROUTE = 1, 2, 3, 4, 5, 6
local function way_of_waypoint(handle, rules, tunnel, now)
  local identity = handle:streamInfo():downstreamSslConnection():uriSanPeerCertificate()[1] or ""
  local key = PAST_WAYPOINT .. tunnel.authority .. "/" .. (tunnel.named or identity)
  local granted, same = rules[key], rules["same/" .. key]
  if not granted and not same and not is_foreign(rules, key, now) then return ENTERS end
  local is_known, issuer = pcall(issuer_of, handle)
  if not is_known then return HIDES_CALLERS end
  if tunnel.named and not rules["hop/" .. identity .. "/" .. issuer] then
    if not tunnel.has_group then return HIDES_CALLERS end
    granted, same = nil, nil -- subsets always come through a gateway, also from a cluster that exports nothing
  end
  local has_our_policies = (same or ""):find(issuer, 1, true)
  if (granted or ""):find(issuer, 1, true) then return PASSES, has_our_policies end
  if rules["hides/" .. key .. "/" .. issuer] then return HIDES_CALLERS end
  if is_foreign(rules, key .. "/" .. issuer, now) then return HIDES_CALLERS end
  local from, after_grant = (rules["circle/" .. key .. "/" .. issuer] or ""):match("^(%d+)(.*)")
  if from and now >= tonumber(from) then return MAY_CIRCLE, has_our_policies end
  if from and after_grant ~= "" then return has_our_policies and PASSES or MAY_CIRCLE, has_our_policies end
  return ENTERS, has_our_policies
end

local function is_chosen(handle, rules, tunnel)
  local list = rules["chosen/" .. tunnel.authority] or "importers"
  if not rules[list] then return true end
  local is_known, issuer = pcall(issuer_of, handle)
  if not is_known then return false end
  -- The list may have thousands of CAs, so the answer is kept until the rules change.
  local answer = list .. " " .. issuer
  if rules[answer] == nil then rules[answer] = rules[list]:find(issuer, 1, true) ~= nil end
  return rules[answer]
end

local function subset_way(rules, tunnel)
  return rules["subsets/" .. PAST_WAYPOINT .. tunnel.authority]
end

-- Our waypoint is in no group. So a tunnel for a subset that just ENTERS it is refused (subset_ways.py).
local function way_of(handle, rules, tunnel, now)
  local way, skips_no_policy = ENTERS, nil
  if tunnel.is_waypoint then way, skips_no_policy = way_of_waypoint(handle, rules, tunnel, now) end
  if way ~= ENTERS or not tunnel.has_group then return way, skips_no_policy end
  if subset_way(rules, tunnel) == "waypoint" then way = BY_ROUTE end
  if subset_way(rules, tunnel) == "pods" and is_chosen(handle, rules, tunnel) then way = TO_GROUP end
  return way, skips_no_policy or rules["no-policy/" .. PAST_WAYPOINT .. tunnel.authority]
end

-- A waypoint reuses its tunnel, so the old way would last. But a fail-over may finish its requests.
-- If only routes have changed, the waypoint gets time to close the tunnel itself, between two requests.
local CLOSE_SECONDS = 30
local function has_other_way(handle, rules, tunnel, now)
  if tunnel.way == BY_ROUTE and subset_way(rules, tunnel) ~= "waypoint" then return true end -- any version could answer
  local way, skips_no_policy = way_of(handle, rules, tunnel, now)
  local differs = way ~= tunnel.way and not (way == MAY_CIRCLE and (tunnel.way == ENTERS or tunnel.way == BY_ROUTE))
  tunnel.differs_since = differs and (tunnel.differs_since or now)
  return differs and (not skips_no_policy or now - tunnel.differs_since >= CLOSE_SECONDS)
end

local function reason_to_end(handle, tunnel, now)
  local rules = current_rules(now)
  local changed = tunnel.way and has_other_way(handle, rules, tunnel, now) and "waypoint-changed" or nil
  if math.abs(now - tunnel.opened) < NEW_SECONDS then return changed end
  for serial in tunnel.serials:gmatch("%x+") do
    if rules["revoked/" .. serial] then return "revoked" end
  end
  if DIRECTION ~= "inbound" then return end -- the gateway of the other cluster judges the rest
  local has_grant = tunnel.way == PASSES and not tunnel.differs_since -- it outlasts a closed port
  if rules["withdrawn/" .. tunnel.authority] and not has_grant then return "not-exported" end
  if not is_chosen(handle, rules, tunnel) then return "cluster-not-chosen" end
  if changed then return changed end
  if is_drained(rules, tunnel.opened, now) then return "drained" end
end

function envoy_on_request(handle)
  local headers, opened = handle:headers(), os.time()
  local tunnel = { authority = headers:get(":authority"), serials = headers:get(SERIALS_HEADER), opened = opened }
  local age = DIRECTION == "inbound" and current_rules(opened, true).age -- a new tunnel gets the newest rules
  if age then -- the tunnels of a pool should not all end at once
    headers:replace("x-envoy-upstream-stream-duration-ms", ("%.0f"):format(age * math.random(800, 1000)))
  end
  if DIRECTION == "inbound" and headers:get("user-agent") == PROBE_AGENT then -- see failed_tunnels.py
    headers:replace("x-envoy-upstream-alt-stat-name", PROBE_STATISTICS)
  end
  local source = DIRECTION == "inbound" and headers:get("x-istio-source")
  tunnel.is_waypoint, tunnel.has_group = source == "waypoint", source and headers:get(GROUP_HEADER) ~= nil
  if tunnel.is_waypoint or tunnel.has_group then
    tunnel.named = (headers:get(CALLER_HEADER) or ""):match("^[^,]+")
    tunnel.way = way_of(handle, current_rules(opened), tunnel, opened)
  end
  if tunnel.way == BY_ROUTE then
    headers:remove(GROUP_HEADER)
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "group", ROUTE_CHOOSES)
  elseif tunnel.way and tunnel.way ~= ENTERS then
    local verdict = (tunnel.way == PASSES or tunnel.way == TO_GROUP) and "past_waypoint" or "waypoint_refused"
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, verdict, true)
    headers:replace(CLUSTER_HEADER, PAST_WAYPOINT .. tunnel.authority) -- Envoy then chooses the route again
  end
  if DIRECTION == "inbound" and is_denied_egress(handle, current_rules(opened), tunnel.authority) then
    handle:streamInfo():dynamicMetadata():set(NAMESPACE, "egress_denied", true)
    headers:replace(CLUSTER_HEADER, "none") -- Envoy then chooses the route again
  end
  local judged, reason = opened, nil
  for chunk in handle:bodyChunks() do
    local now = os.time()
    if reason then
      chunk:setBytes("")
    elseif now ~= judged and (tunnel.way or math.abs(now - opened) >= NEW_SECONDS) then
      -- After an error, the reason is its text. So a tunnel that cannot be judged ends too.
      judged, reason = now, select(2, pcall(reason_to_end, handle, tunnel, now))
      if reason then
        chunk:setBytes(BAD_RECORD)
        handle:streamInfo():dynamicMetadata():set(NAMESPACE, "ended", reason)
      end
    end
  end
end
