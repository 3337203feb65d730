kind: ServiceAccount
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    gateway.networking.k8s.io/gateway-name: istio-eastwest
    gateway.istio.io/managed: istio.io-eastwest-controller
    peerd.io/generated: 'true'
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    name: istio-eastwest
    uid: 6a0e5c1c-0000-4000-8000-000000000001
    controller: true
---
kind: Service
spec:
  type: ClusterIP
  selector:
    gateway.networking.k8s.io/gateway-name: istio-eastwest
  ports:
  - name: hbone
    port: 15008
    targetPort: 15008
    protocol: TCP
  - name: peers
    port: 15012
    targetPort: 15012
    protocol: TCP
  - name: status
    port: 15021
    targetPort: 15021
    protocol: TCP
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    gateway.networking.k8s.io/gateway-name: istio-eastwest
    gateway.istio.io/managed: istio.io-eastwest-controller
    peerd.io/generated: 'true'
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    name: istio-eastwest
    uid: 6a0e5c1c-0000-4000-8000-000000000001
    controller: true
---
kind: Deployment
spec:
  selector:
    matchLabels:
      gateway.networking.k8s.io/gateway-name: istio-eastwest
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        gateway.networking.k8s.io/gateway-name: istio-eastwest
        topology.istio.io/network: east-net
        istio.io/dataplane-mode: none
        sidecar.istio.io/inject: 'false'
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '15020'
        prometheus.io/path: /stats/prometheus
    spec:
      serviceAccountName: istio-eastwest
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            gateway.networking.k8s.io/gateway-name: istio-eastwest
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            gateway.networking.k8s.io/gateway-name: istio-eastwest
      initContainers:
      - name: identity
        image: peerd:test
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IPS
          valueFrom:
            fieldRef:
              fieldPath: status.podIPs
        - name: PEERD_GATEWAY_MEMORY_BYTES
          valueFrom:
            resourceFieldRef:
              containerName: envoy
              resource: limits.memory
              divisor: '1'
        volumeMounts:
        - name: gateway
          mountPath: /var/run/peerd-gateway
        - name: token
          mountPath: /var/run/secrets/tokens
          readOnly: true
        - name: roots
          mountPath: /var/run/secrets/istio
          readOnly: true
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
          limits:
            memory: 256Mi
        args:
        - gateway
        - --gateway=istio-system/istio-eastwest
        - --account=istio-eastwest
        - --dir=/var/run/peerd-gateway
        - --xds=istiod.istio-system.svc:15016
        - --ca=istiod.istio-system.svc:15012
        - --peers=istiod.istio-system.svc:15013
        - --roots=/var/run/secrets/istio/root-cert.pem
        - --token=/var/run/secrets/tokens/istio-token
        - --trust-domain=cluster.local
        - --system-namespace=istio-system
        - --peerd-account=peerd
        - --cluster-id=east
        - --pod=$(POD_NAME)
        - --ip=$(POD_IPS)
        - --drain-notice-seconds=5
        - --drain-seconds=30
        - --log-format=json
        - --once
      containers:
      - name: envoy
        image: envoy:test
        command:
        - envoy
        args:
        - -c
        - envoy.json
        - --disable-hot-restart
        - --drain-time-s
        - '45'
        - --drain-strategy
        - immediate
        - --file-flush-interval-msec
        - '1000'
        - --log-level
        - warning
        - --concurrency
        - '2'
        workingDir: /var/run/peerd-gateway
        ports:
        - name: hbone
          containerPort: 15008
          protocol: TCP
        - name: peers
          containerPort: 15012
          protocol: TCP
        - name: status
          containerPort: 15021
          protocol: TCP
        - name: metrics
          containerPort: 15020
          protocol: TCP
        readinessProbe:
          httpGet:
            path: /healthz/ready
            port: 15021
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 3
        lifecycle:
          preStop:
            sleep:
              seconds: 35
        volumeMounts:
        - name: gateway
          mountPath: /var/run/peerd-gateway
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources:
          requests:
            cpu: 250m
            memory: 128Mi
          limits:
            memory: 4Gi
      - name: companion
        image: peerd:test
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IPS
          valueFrom:
            fieldRef:
              fieldPath: status.podIPs
        - name: PEERD_GATEWAY_MEMORY_BYTES
          valueFrom:
            resourceFieldRef:
              containerName: envoy
              resource: limits.memory
              divisor: '1'
        volumeMounts:
        - name: gateway
          mountPath: /var/run/peerd-gateway
        - name: token
          mountPath: /var/run/secrets/tokens
          readOnly: true
        - name: roots
          mountPath: /var/run/secrets/istio
          readOnly: true
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
          limits:
            memory: 256Mi
        args:
        - gateway
        - --gateway=istio-system/istio-eastwest
        - --account=istio-eastwest
        - --dir=/var/run/peerd-gateway
        - --xds=istiod.istio-system.svc:15016
        - --ca=istiod.istio-system.svc:15012
        - --peers=istiod.istio-system.svc:15013
        - --roots=/var/run/secrets/istio/root-cert.pem
        - --token=/var/run/secrets/tokens/istio-token
        - --trust-domain=cluster.local
        - --system-namespace=istio-system
        - --peerd-account=peerd
        - --cluster-id=east
        - --pod=$(POD_NAME)
        - --ip=$(POD_IPS)
        - --drain-notice-seconds=5
        - --drain-seconds=30
        - --log-format=json
      volumes:
      - name: gateway
        emptyDir:
          medium: Memory
          sizeLimit: 128Mi
      - name: token
        projected:
          sources:
          - serviceAccountToken:
              audience: istio-ca
              expirationSeconds: 43200
              path: istio-token
      - name: roots
        configMap:
          name: istio-ca-root-cert
      nodeSelector:
        pool: edge
metadata:
  labels:
    team: network
    gateway.networking.k8s.io/gateway-name: istio-eastwest
    gateway.istio.io/managed: istio.io-eastwest-controller
    peerd.io/generated: 'true'
  name: istio-eastwest
  namespace: istio-system
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    name: istio-eastwest
    uid: 6a0e5c1c-0000-4000-8000-000000000001
    controller: true
---
kind: PodDisruptionBudget
spec:
  maxUnavailable: 0
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      gateway.networking.k8s.io/gateway-name: istio-eastwest
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    gateway.networking.k8s.io/gateway-name: istio-eastwest
    gateway.istio.io/managed: istio.io-eastwest-controller
    peerd.io/generated: 'true'
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    name: istio-eastwest
    uid: 6a0e5c1c-0000-4000-8000-000000000001
    controller: true
---
kind: HorizontalPodAutoscaler
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: istio-eastwest
  minReplicas: 3
  maxReplicas: 9
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    gateway.networking.k8s.io/gateway-name: istio-eastwest
    gateway.istio.io/managed: istio.io-eastwest-controller
    peerd.io/generated: 'true'
  ownerReferences:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    name: istio-eastwest
    uid: 6a0e5c1c-0000-4000-8000-000000000001
    controller: true
