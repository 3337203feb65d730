"""Random policies with every field of AuthorizationPolicy, and requests on both sides of each field."""

import hmac
import json
from base64 import urlsafe_b64encode
from typing import NamedTuple

ISSUER, ALIAS = "https://login.example", "old.example"
PROXIES = "10.8.0.1"  # all Envoys call from this address
CALLERS = {"web": "10.9.1.1", "guest": "10.9.2.1"}  # each has its own namespace and account, in both clusters
_WEB, _GUEST = (f"cluster.local/ns/{name}/sa/{name}" for name in CALLERS)
_BLOCKS = [["10.9.2.0/24"], ["10.9.1.1"], ["10.9.1.0/24", "10.8.0.0/16"], ["203.0.113.0/24"]]

# Each field has the lists from which one is drawn. {host}, {global} and {address} are the Service's.
SOURCE = {
    "principals": [
        [_WEB], [_GUEST], ["*/sa/guest"], [f"{ALIAS}/ns/guest/sa/guest"],
        [_WEB, "cluster.local/ns/shop/sa/waypoint"],
    ],
    "namespaces": [["web"], ["guest"], ["web", "shop"]],
    "serviceAccounts": [["web/web"], ["guest/guest"], ["web/web", "shop/waypoint"]],
    "trustDomains": [["cluster.local"], [ALIAS]],
    "requestPrincipals": [["*"], [f"{ISSUER}/guest"]],
    "ipBlocks": _BLOCKS,
    "remoteIpBlocks": _BLOCKS,
}  # fmt: skip
OPERATION = {
    "hosts": [["{host}"], ["{host}", "{global}"], ["app-*"]],
    "ports": [["80"], ["80"], ["9090"], ["80", "9090"], ["8080"]],
    "methods": [["POST"], ["GET"]],
    "paths": [["/admin"], ["/admin*"], ["/x/{**}"]],
}
WHEN = {
    "source.principal": SOURCE["principals"],
    "source.namespace": SOURCE["namespaces"],
    "source.serviceAccount": SOURCE["serviceAccounts"],
    "source.trustDomain": SOURCE["trustDomains"],
    "source.ip": _BLOCKS,
    "remote.ip": _BLOCKS,
    "destination.ip": [["{address}"], ["{address}", "240.0.0.0/4", "2001:2::/48"], ["10.97.0.0/16"]],
    "destination.port": OPERATION["ports"],
    "connection.sni": [["app.example"]],
    "request.headers[x-role]": [["guest"], ["web"]],
    "request.headers[x-group]": [["guest"]],
    "request.headers[authorization]": [["*"]],
    "request.headers[x-request-id]": [["*"]],
    "request.headers[x-forwarded-for]": [["203.0.113.*"]],
    "request.headers[x-forwarded-port]": [["80"]],
    "request.headers[x-envoy-attempt-count]": [["*"]],
    "request.auth.principal": SOURCE["requestPrincipals"],
    "request.auth.audiences": [["guest"]],
    "request.auth.presenter": [["guest"]],
    "request.auth.claims[group]": [["guest"], ["web"]],
    "experimental.envoy.filters.network.mysql_proxy[db.table]": [["[update]"]],
}
JWT_RULE = {
    "audiences": ["web"],
    "forwardOriginalToken": True,
    "fromHeaders": [{"name": "authorization", "prefix": "Bearer "}],
    "fromParams": ["token"],
    "fromCookies": ["token"],
    "outputPayloadToHeader": "x-payload",
    "outputClaimToHeaders": [{"header": "x-group", "claim": "group"}],
    "spaceDelimitedClaims": ["group"],
    "timeout": "3s",
}
_FIELDS = SOURCE | OPERATION | WHEN
_NOT_FOR_CUSTOM = "princ", "namesp", "service", "trust", "requestP", "request.auth", "source."


class Request(NamedTuple):
    caller: str
    path: str
    signer: str = ""  # of its token: a key that both clusters know, or one that only east's key server has

    def text(self, host, port, number):
        headers = {"host": host, "x-number": number, "x-port": port, "x-role": self.caller}
        method = "POST" if self.caller == "guest" else "GET"
        if self.signer:
            token = _token(self.caller, self.signer)
            headers |= {"authorization": f"Bearer {token}", "cookie": f"token={token}"}
        if self.signer and self.caller == "guest":
            headers["x-forwarded-for"] = "203.0.113.9"
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"{method} {self.path} HTTP/1.1\r\n{lines}content-length: 0\r\n\r\n".encode()


PLAIN_REQUESTS = [
    *(Request(who, path, key) for who in CALLERS for path in ("/", "/admin") for key in ("", "common")),
    Request("web", "/", "east"),
]
ODD_PATHS = [Request("guest", path) for path in ("//admin", "/x/../admin", "/%2Fadmin", "/admin/../x")]


def _base64(data):
    return urlsafe_b64encode(data).decode().rstrip("=")


def _token(name, signer):
    claims = {"iss": ISSUER, "sub": name, "aud": name, "azp": name, "group": name}
    signed = ".".join(
        _base64(json.dumps(part).encode()) for part in ({"alg": "HS256", "kid": signer}, claims)
    )
    return f"{signed}.{_base64(hmac.digest(signer.encode() * 8, signed.encode(), 'sha256'))}"


def key_set(*signers):
    keys = [{"kty": "oct", "alg": "HS256", "kid": name, "k": _base64(name.encode() * 8)} for name in signers]
    return json.dumps({"keys": keys})


def draw_policies(chance, names):
    """Return pairs of a kind and a spec without targets. *names* replace the variables."""
    action = chance.choice(("DENY",) * 6 + ("ALLOW",) * 4 + ("CUSTOM", "CUSTOM", "AUDIT"))
    spec = {"action": action, "rules": [_rule(chance, action) for _ in range(chance.choice((1, 1, 1, 2)))]}
    if action == "ALLOW" and chance.random() < 0.5:
        spec["rules"].append({"to": [{"operation": {"paths": ["/"]}}]})
    text = json.dumps(spec | ({"provider": {"name": "authorizer"}} if action == "CUSTOM" else {}))
    for name, value in names.items():
        text = text.replace(f"{{{name}}}", value)
    drawn = [("AuthorizationPolicy", json.loads(text))]
    if any(word in text for word in ("equestPrinc", "request.auth", "x-group")) or chance.random() < 0.15:
        drawn.append(("RequestAuthentication", {"jwtRules": [_jwt_rule(chance)]}))
    return drawn


def _jwt_rule(chance):
    servers = "http://keys.shop.svc/own", "http://keys.login.example/common"
    keys = chance.choice([{"jwks": key_set("common")}] * 2 + [{"jwksUri": url} for url in servers])
    return {"issuer": ISSUER, **keys, **{name: to for name, to in JWT_RULE.items() if chance.random() < 0.3}}


def _rule(chance, action):
    """Draw one condition, and often add a path. The fields of `to` come up most, as in real policies."""
    names = [*_FIELDS, *OPERATION, *OPERATION, "paths", "paths", "ports"]
    name = chance.choice(
        [each for each in names if action != "CUSTOM" or not each.startswith(_NOT_FOR_CUSTOM)]
    )
    values, is_negated = chance.choice(_FIELDS[name]), chance.random() < 0.3
    field = "values" if name in WHEN else name
    listed = {f"not{field[0].upper()}{field[1:]}" if is_negated else field: values}
    operation = {"paths": ["/admin"]} if name != "paths" and chance.random() < 0.5 else {}
    operation |= listed if name in OPERATION else {}
    rule = {
        "from": name in SOURCE and [{"source": listed}],
        "to": operation and [{"operation": operation}],
        "when": name in WHEN and [{"key": name, **listed}],
    }
    return {part: entries for part, entries in rule.items() if entries}
