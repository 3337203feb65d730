# One member of an etcd that spans the clusters east, west and north. README.md says how to apply it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd
---
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels:
    # Not istio.io/global: the ordinary name of a headless Service cannot reach other networks.
    solo.io/service-scope: global
  annotations:
    # For clients that want the member of one cluster: west.etcd.<namespace>.mesh.internal
    peering.peerd.io/cluster-names: "true"
spec:
  # Each Pod of a headless Service has a name: etcd-0.west.etcd.<namespace>.mesh.internal
  clusterIP: None
  # A member is ready only with a quorum, so the members must reach each other before that.
  publishNotReadyAddresses: true
  selector:
    app: etcd
  ports:
    - {name: tcp-client, port: 2379}
    - {name: tcp-peer, port: 2380}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  serviceName: etcd
  replicas: 1
  selector:
    matchLabels:
      app: etcd
  template:
    metadata:
      labels:
        app: etcd
    spec:
      serviceAccountName: etcd
      containers:
        - name: etcd
          image: registry.k8s.io/etcd:3.5.21-0
          env:
            - name: CLUSTER
              valueFrom:
                configMapKeyRef: {name: etcd, key: cluster}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - {name: DOMAIN, value: etcd.$(NAMESPACE).mesh.internal}
          # The mesh encrypts the connections, so etcd speaks plain HTTP.
          command:
            - etcd
            - --name=$(CLUSTER)
            - --data-dir=/data/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://etcd-0.$(CLUSTER).$(DOMAIN):2379
            - --initial-advertise-peer-urls=http://etcd-0.$(CLUSTER).$(DOMAIN):2380
            - "--initial-cluster=\
              east=http://etcd-0.east.$(DOMAIN):2380,\
              west=http://etcd-0.west.$(DOMAIN):2380,\
              north=http://etcd-0.north.$(DOMAIN):2380"
            # The defaults are for one data centre.
            - --heartbeat-interval=500
            - --election-timeout=5000
            # A member that returns does not force an election.
            - --pre-vote=true
          readinessProbe:
            httpGet: {path: /health, port: 2381}
            periodSeconds: 3
            timeoutSeconds: 3
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
# Only members may speak to the port of members. Narrow the second rule to your own clients.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: etcd
spec:
  selector:
    matchLabels:
      app: etcd
  rules:
    - from:
        - source: {serviceAccounts: [etcd]}
      to:
        - operation: {ports: ["2380"]}
    - to:
        - operation: {ports: ["2379"]}
