-- Runs in the gateway's Envoy, and finds the SHA-256 of the public key that signed the caller's certificate.
--
-- TLS has already verified the chain. But Envoy reports only names and attached certificates, and any CA can
-- copy those.
--
-- envoy_routes.py defines the names in capitals.

local bit = require("bit")
local band, bnot, bxor, ror, rshift, tobit = bit.band, bit.bnot, bit.bxor, bit.ror, bit.rshift, bit.tobit

-- SHA-256 (FIPS 180-4), which Envoy does not offer to scripts. It hashes only public keys.

local INITIAL, ROUNDS = {}, {}
for number = 2, 311 do
  local divisor = 2
  while number % divisor ~= 0 do divisor = divisor + 1 end
  if divisor == number then
    INITIAL[#INITIAL + 1] = tobit(math.floor(number ^ (1 / 2) % 1 * 2 ^ 32))
    ROUNDS[#ROUNDS + 1] = tobit(math.floor(number ^ (1 / 3) % 1 * 2 ^ 32))
  end
end

local function big_endian(bytes, first, last)
  local number = 0
  for at = first, last do number = number * 256 + bytes:byte(at) end
  return number
end

local function sha256(bytes)
  local bits = bit.tohex(#bytes * 8):gsub("..", function(pair) return string.char(tonumber(pair, 16)) end)
  bytes = bytes .. "\128" .. ("\0"):rep((55 - #bytes) % 64 + 4) .. bits
  local state = { unpack(INITIAL, 1, 8) }
  for block = 0, #bytes - 1, 64 do
    local words = {}
    for i = 1, 16 do words[i] = tobit(big_endian(bytes, block + 4 * i - 3, block + 4 * i)) end
    for i = 17, 64 do
      local x, y = words[i - 15], words[i - 2]
      local mixed = bxor(ror(x, 7), ror(x, 18), rshift(x, 3)) + bxor(ror(y, 17), ror(y, 19), rshift(y, 10))
      words[i] = tobit(words[i - 16] + words[i - 7] + mixed)
    end
    local a, b, c, d, e, f, g, h = unpack(state)
    for i = 1, 64 do
      local choice, majority = bxor(band(e, f), band(bnot(e), g)), bxor(band(a, b), band(a, c), band(b, c))
      local first = h + bxor(ror(e, 6), ror(e, 11), ror(e, 25)) + choice + ROUNDS[i] + words[i]
      local second = bxor(ror(a, 2), ror(a, 13), ror(a, 22)) + majority
      a, b, c, d, e, f, g, h = tobit(first + second), a, b, c, tobit(d + first), e, f, g
    end
    for i, word in ipairs({ a, b, c, d, e, f, g, h }) do state[i] = tobit(state[i] + word) end
  end
  for i = 1, 8 do state[i] = bit.tohex(state[i]) end
  return table.concat(state)
end

-- Certificates (RFC 5280, section 4.1). Envoy has parsed each of them before.

local BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
local VERSION_TAG = 0xA0

local function from_base64(text)
  local bytes, buffer, bits = {}, 0, 0
  for character in text:gmatch("[%w+/]") do
    buffer, bits = band(buffer, 0xFF) * 64 + BASE64:find(character, 1, true) - 1, bits + 6
    if bits >= 8 then
      bits = bits - 8
      bytes[#bytes + 1] = string.char(band(rshift(buffer, bits), 0xFF))
    end
  end
  return table.concat(bytes)
end

-- Returns the positions of the first and the last byte of the content of the DER element at `at`.
local function content(der, at)
  local length = der:byte(at + 1)
  if length < 0x80 then return at + 2, at + 1 + length end
  local first = at + 2 + length - 0x80
  return first, first + big_endian(der, at + 2, first - 1) - 1
end

local function elements(sequence)
  local found = {}
  local at, last = content(sequence, 1)
  while at <= last do
    local _, stop = content(sequence, at)
    found[#found + 1], at = sequence:sub(at, stop), stop + 1
  end
  return found
end

local function certificates(pem)
  local found = {}
  for body in pem:gmatch("BEGIN CERTIFICATE%-+([^-]+)") do
    local signed, algorithm, signature = unpack(elements(from_base64(body)))
    local fields = elements(signed)
    local serial = fields[1]:byte() == VERSION_TAG and 2 or 1
    found[#found + 1] = {
      signed = signed,
      algorithm = elements(algorithm)[1],
      signature = signature:sub(content(signature, 1) + 1), -- the first byte counts unused bits
      issuer = fields[serial + 2],
      subject = fields[serial + 4],
      key = fields[serial + 5],
    }
  end
  return found
end

local function unquoted(text)
  return (text:gsub("%%(%x%x)", function(pair) return string.char(tonumber(pair, 16)) end))
end

-- Callers do not attach a root, so a CA that is itself a root is found in the gateway's own file.
local roots_text, roots_found
local function roots()
  local file = assert(io.open(TRUST_FILE))
  local text = file:read("*a")
  file:close()
  if text ~= roots_text then roots_found, roots_text = certificates((text:gsub("\\[nr]", ""))), text end
  return roots_found
end

-- The issuer

local function signer(handle, leaf, candidates)
  for _, ca in ipairs(candidates) do
    local key = ca.subject == leaf.issuer and handle:importPublicKey(ca.key, #ca.key):get()
    for _, hash in ipairs(key and { "sha256", "sha384", "sha512" } or {}) do
      if handle:verifySignature(hash, key, leaf.signature, #leaf.signature, leaf.signed, #leaf.signed) then
        return sha256(ca.key)
      end
    end
  end
end

-- Scripts cannot check signatures with RSA-PSS or Ed25519. But TLS has found the signer among these CAs, by name.
local RSA_PSS, ED25519 = "\6\9\42\134\72\134\247\13\1\1\10", "\6\3\43\101\112"
local LIKE_ASCII = { [0x0C] = true, [0x13] = true, [0x14] = true, [0x16] = true } -- UTF8, Printable, T61, IA5

-- TLS ignores a name's case, spaces and encoding. So this text is equal for all names that TLS takes for equal.
-- It is nil for a name with another encoding, which may be equal to any.
local function plain_name(name)
  local texts = {}
  for _, part in ipairs(elements(name)) do
    for _, attribute in ipairs(elements(part)) do
      local value = elements(attribute)[2]
      if not LIKE_ASCII[value:byte()] then return end
      texts[#texts + 1] = value:sub((content(value, 1))):gsub("[^0-9A-Za-z]", ""):lower()
    end
  end
  table.sort(texts)
  return table.concat(texts, ",")
end

-- If CAs with different keys may have the issuer's name, one of them could be a decoy, and none counts.
local function only_ca_with_name(leaf, ...)
  local wanted, key = plain_name(leaf.issuer), nil
  for _, candidates in ipairs({ ... }) do
    for _, ca in ipairs(candidates) do
      local name = plain_name(ca.subject)
      if ca.signed ~= leaf.signed and (not wanted or not name or name == wanted) then
        if key and key ~= ca.key then return end
        key = ca.key
      end
    end
  end
  return key and sha256(key)
end

local issuers, remembered = {}, 0 -- by the digest of the caller's certificate
local function issuer_of(handle)
  local tls = handle:streamInfo():downstreamSslConnection()
  local digest = tls:sha256PeerCertificateDigest()
  if not issuers[digest] then
    if remembered >= REMEMBERED then issuers, remembered = {}, 0 end
    local leaf = certificates(unquoted(tls:urlEncodedPemEncodedPeerCertificate()))[1]
    local attached = certificates(unquoted(tls:urlEncodedPemEncodedPeerCertificateChain()))
    if leaf.algorithm == RSA_PSS or leaf.algorithm == ED25519 then
      issuers[digest] = only_ca_with_name(leaf, attached, roots()) or "unknown"
    else
      issuers[digest] = signer(handle, leaf, attached) or signer(handle, leaf, roots()) or "unknown"
    end
    remembered = remembered + 1
  end
  return issuers[digest]
end
