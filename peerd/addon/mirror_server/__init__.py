"""Serves the mirrors of peers to istiod, as read-only Kubernetes APIs.

istiod learns of other clusters from remote secrets. peerd writes one such Secret, `peerd-mirrors`, whose
kubeconfigs all point to peerd itself. Behind each is a *mirror*: a small Kubernetes API with the Services,
Pods, EndpointSlices and Gateways of one peer. peerd/addon/mirrors computes these objects. This package
encodes and serves them, maintains the Secret, and counts the istiods that read each mirror. A mirror is
*taken* when all istiods have synced it.

For example, east gets a link to west, which has two ready Pods of `shop/reviews`:

1. `Mirrors.committed` (service.py) receives west's objects, and `MirrorStore.apply` encodes them as JSON.
2. `SecretReconciler.changes` adds the key `west` to the Secret. Its kubeconfig has the server
   `https://peerd.istio-system.svc:15019/west/west`.
3. istiod lists and watches `/west/west/api/v1/pods` and the other kinds. `MirrorApi` answers from the store.
4. `IstiodReaders` counts these watches over all replicas. When every istiod has had them for 5 s, the mirror
   is taken, and the Service's condition `Routed` names west.
5. West fails its probes. Its Pods leave the store, and istiod's watches get `DELETED` events.
"""
