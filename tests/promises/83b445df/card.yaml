---
apiVersion: multicluster.peerd.io/v1
kind: ClusterCard
cluster: west
network: west-net
trustDomain: cluster.local
controlPlane:
  namespace: istio-system
  serviceAccount: peerd
gateway:
  namespace: istio-system
  serviceAccount: istio-eastwest
  serviceType: loadbalancer
  addresses:
  - type: IPAddress
    value: 203.0.113.1
  dataPort: 15008
  controlPort: 15012
certificates:
  issuer: 9d8dbefb541162c3aec1bb0fcba11a7b196dbea8dd0ea8f122a84069f860d9ef
  roots:
  - 9d8dbefb541162c3aec1bb0fcba11a7b196dbea8dd0ea8f122a84069f860d9ef
  - 65b0285bd4fab1b0d64e074a298832e0f0919bdef7c3a899e9dce864b55febb2
  rootsPem: '-----BEGIN CERTIFICATE-----

    MIIBqjCCAVCgAwIBAgIUbpRJkA9oSYrKD/sjWbDzwYUJXTgwCgYIKoZIzj0EAwIw

    MzEWMBQGA1UECgwNY2x1c3Rlci5sb2NhbDEZMBcGA1UEAwwQUm9vdCBDQSA5ZDhk

    YmVmYjAeFw0yNzAxMDUxMDExMTJaFw0zNzAxMDIxMDEzMTJaMDMxFjAUBgNVBAoM

    DWNsdXN0ZXIubG9jYWwxGTAXBgNVBAMMEFJvb3QgQ0EgOWQ4ZGJlZmIwWTATBgcq

    hkjOPQIBBggqhkjOPQMBBwNCAAQDux2vTNA/OfdUpHOcEjVTO8lRVyZkWouGsj0y

    bhNoe9LI4TYbNejQunMmwi5xqCYg2ROMOoibl1WBVCc3t8RRo0IwQDAPBgNVHRMB

    Af8EBTADAQH/MA4GA1UdDwEB/wQEAwIBBjAdBgNVHQ4EFgQUi0QDLhc8V2pqKsru

    T7L+8vyu1kIwCgYIKoZIzj0EAwIDSAAwRQIgKqC8/6K9gu3FIyf1NLbscP6Jj6l/

    2KcEez5C+TMRha4CIQDqO01slFAQVGMtBK8ItvoxY3/HD8yDkSRfMTJR8eC2xQ==

    -----END CERTIFICATE-----

    -----BEGIN CERTIFICATE-----

    MIIBqjCCAVCgAwIBAgIUNYuYtw94bcxg9WbXIb/aGcH0znEwCgYIKoZIzj0EAwIw

    MzEWMBQGA1UECgwNY2x1c3Rlci5sb2NhbDEZMBcGA1UEAwwQUm9vdCBDQSA2NWIw

    Mjg1YjAeFw0yNzAxMDUxMDExMTJaFw0zNzAxMDIxMDEzMTJaMDMxFjAUBgNVBAoM

    DWNsdXN0ZXIubG9jYWwxGTAXBgNVBAMMEFJvb3QgQ0EgNjViMDI4NWIwWTATBgcq

    hkjOPQIBBggqhkjOPQMBBwNCAAS6b5/EhLk+OiEB9ToTlTycHVFxSZaDkW5OeThX

    py1c9iYioWbqYTM4SLeBzhEKVt4qnezyVlIi2pu1UbS8yOrUo0IwQDAPBgNVHRMB

    Af8EBTADAQH/MA4GA1UdDwEB/wQEAwIBBjAdBgNVHQ4EFgQUC0BspsJEcohDBAvv

    8u4x3YW/dVYwCgYIKoZIzj0EAwIDSAAwRQIhAKHOPAYL5NgnrYnUEkmI+hbLYanA

    H7Oi4X2IPpWi/d28AiAKyAtanBA20JrboXzeHe4899E6lVIT/cT1v1doVGPRBw==

    -----END CERTIFICATE-----

    '
  root: 9d8dbefb541162c3aec1bb0fcba11a7b196dbea8dd0ea8f122a84069f860d9ef
uid: aed21953-ab9c-4505-b6f5-5a737224d041
