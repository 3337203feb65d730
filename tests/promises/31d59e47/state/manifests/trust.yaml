apiVersion: v1
data:
  trustDomain: north.example.com
immutable: true
kind: ConfigMap
metadata:
  labels:
    peerd.io/trusted-domain: 'true'
  name: trust-north-example-com-90f510ba
  namespace: istio-system
---
apiVersion: v1
data:
  roots: '-----BEGIN CERTIFICATE-----

    MIIBmTCCAUCgAwIBAgIUezSahm2P/OqcYQZ+pBSMUGTpgZEwCgYIKoZIzj0EAwIw

    KzEOMAwGA1UECgwFc291dGgxGTAXBgNVBAMMEFJvb3QgQ0EgNjA5YjY4YjIwHhcN

    MjYxMjI4MDQzNjIxWhcNMzYxMjI1MDQzODIxWjArMQ4wDAYDVQQKDAVzb3V0aDEZ

    MBcGA1UEAwwQUm9vdCBDQSA2MDliNjhiMjBZMBMGByqGSM49AgEGCCqGSM49AwEH

    A0IABG780fTlWE6ZUMAFsfRYtj9wnW4i+WcxQlVCESZjRa19dQ8ySUm7YABTU6pu

    I53k/D1nxyk7s4og8NG0YAkLunmjQjBAMA8GA1UdEwEB/wQFMAMBAf8wDgYDVR0P

    AQH/BAQDAgEGMB0GA1UdDgQWBBS/agXLVujdzrsme1ZVnRmNMoLugzAKBggqhkjO

    PQQDAgNHADBEAiA49J6uKps3pQV/mDAMYyBXBKsN0zzqAwsN+jGW0mUPbwIgBAVQ

    Ev4hTNJErKNhM3BW82flcZT6gZYp1VCckgkrjYY=

    -----END CERTIFICATE-----

    '
  trustDomain: south.example.com
immutable: true
kind: ConfigMap
metadata:
  labels:
    peerd.io/trusted-domain: 'true'
  name: trust-south-example-com-f11f2ff6
  namespace: istio-system
