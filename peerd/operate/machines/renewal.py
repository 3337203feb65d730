"""The scripts with which a machine renews its token. They need only a shell, `sed` and `curl`."""

from peerd.kube.resources import ROOTS_CONFIG_MAP, ROOTS_KEY
from peerd.model.resource import RENEW_TOKEN_METHOD

API_ROOTS_CONFIG_MAP, API_ROOTS_KEY = "kube-root-ca.crt", "ca.crt"
"""Kubernetes writes the roots of its API server into each namespace."""

AT_API_SERVER = rf"""#!/bin/sh
# Get a new token and the current roots from the cluster's API server. The calls go through ztunnel.
set -eu
umask 077
cd "$(dirname "$0")"
trap 'rm -f header answer new' EXIT
{{ printf 'authorization: Bearer '; cat token; }} > header

# `fetch PATH FIELD PATTERN [OPTION...]` writes a text field of the answer into `new`. It must match PATTERN.
fetch() {{
  path=$1 field=$2 pattern=$3
  shift 3
  status=$(curl --silent --show-error --max-time 60 --cacert api-root-cert.pem --header @header "$@" \
    --output answer --write-out '%{{http_code}}' \
    "$API_SERVER/api/v1/namespaces/$POD_NAMESPACE/$path?pretty=false")
  printf '%b' "$(text_of "$field")" > new
  case $status in 2??) grep -Eq "$pattern" new && return ;; esac
  echo "$API_SERVER gives no $field of $path: status $status $(text_of message)" >&2
  exit 1
}}
text_of() {{ sed -En 's/.*"'"$1"'":"(([^"\\]|\\.)*)".*/\1/p' answer; }}

fetch "serviceaccounts/$SERVICE_ACCOUNT/token" token '^[^.]+[.][^.]+[.][^.]+$' \
  --header 'content-type: application/json' --data-binary @token-request.json
mv new token
fetch configmaps/{API_ROOTS_CONFIG_MAP} {API_ROOTS_KEY} 'END CERTIFICATE'
mv new api-root-cert.pem
fetch configmaps/{ROOTS_CONFIG_MAP} {ROOTS_KEY} 'END CERTIFICATE'
if [ "$(cat new)" != "$(cat root-cert.pem)" ]; then
  mv new root-cert.pem
  # Otherwise ztunnel would keep the old roots for its calls until it renews its certificate, for 12 hours.
  echo "The mesh's roots have changed, so ztunnel restarts."
  systemctl try-restart ztunnel.service
fi
"""

AT_PEERD = f"""\
#!/bin/sh
# Send the current token to peerd, and save the new token it returns. ztunnel reads the file at each use.
set -eu
umask 077
cd "$(dirname "$0")"
trap 'rm -f header answer body new' EXIT
{{ printf 'authorization: Bearer '; cat token; }} > header
# An empty gRPC message has five zero bytes, and the answer has five bytes before its text.
printf '\\0\\0\\0\\0\\0' | curl --silent --show-error --max-time 60 --http2 --cacert root-cert.pem \\
  --connect-to "::${{XDS_ADDRESS#https://}}" --header @header --header "clusterid: $ISTIO_META_CLUSTER_ID" \\
  --header 'content-type: application/grpc' --header 'te: trailers' --data-binary @- \\
  --dump-header answer --output body "https://$ALT_XDS_HOSTNAME{RENEW_TOKEN_METHOD}"
tail -c +6 body > new
if [ ! -s new ] || ! grep -q '^grpc-status: 0' answer; then
  echo "peerd gives no new token: $(sed -n '1p; s/^grpc-message: //p' answer | tr -d '\\r' | tail -n 1)" >&2
  exit 1
fi
mv new token
"""
