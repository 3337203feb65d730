{{- /* With --reuse-values, an upgrade from an older chart has no value imports. */}}
{{- $claim := (.Values.imports | default dict).existingClaim }}
{{- $awsSecret := and .Values.inventories (.Values.aws | default dict).existingSecret }}
{{- $asksCa := or .Values.caAddress (not (include "peerd.standalone" .)) }}
{{- $xdsSecret := and .Values.caAddress (include "peerd.standalone" .) (.Values.xdsSecret | default "istiod-tls") }}
{{- $evictable := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
{{- $asIstiod := include "peerd.istiodLabels" . | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labelsWith" (list . $asIstiod) | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  # An old replica stops only after a new one is ready, so that ztunnels can reconnect.
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "peerd.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* The control plane's own connections stay outside the mesh. */}}
        {{- $outside := dict "istio.io/dataplane-mode" "none" "sidecar.istio.io/inject" "false" }}
        {{- include "peerd.labelsWith" (list . (mergeOverwrite $outside $asIstiod (.Values.podLabels | default dict))) | nindent 8 }}
      annotations:
        {{- if not (hasKey (.Values.podAnnotations | default dict) $evictable) }}
        # Otherwise the cluster autoscaler would keep this Pod's node, because the volume is on its disk.
        {{ $evictable }}: state
        {{- end }}
        {{- if not .Values.podMonitor.create }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "15014"
        {{- end }}
        {{- with .Values.inventories }}
        checksum/inventories: {{ toJson . | sha256sum | quote }} # peerd reads them at its start
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: peerd
      priorityClassName: {{ .Values.priorityClassName | quote }}
      # peerd drains for 8 s after SIGTERM.
      terminationGracePeriodSeconds: 30
      securityContext:
        {{- include "peerd.podSecurity" . | nindent 8 }}
      containers:
        - name: peerd
          image: {{ include "peerd.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --source=kube
            - --mode={{ .Values.mode }}
            - --cluster-id={{ .Values.clusterId }}
            - --state-dir=/var/lib/peerd
            {{- if $claim }}
            - --snapshot-dir=/var/lib/peerd-snapshot
            {{- end }}
            {{- if .Values.inventories }}
            - --inventories=/etc/peerd/inventories.yaml
            {{- end }}
            {{- if .Values.gateways.create }}
            {{- if semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version }}
            {{- fail "gateways.create: east-west gateways need Kubernetes 1.30; set it to false on an older one" }}
            {{- end }}
            - --gateway-addr=:15016
            - --gateway-image={{ include "peerd.image" . }}
            {{- if eq .Values.size "xlarge" }}
            - --gateway-size=xlarge
            {{- end }}
            {{- if ne (.Values.priorityClassName | default "") "system-cluster-critical" }}
            - --gateway-priority-class={{ .Values.priorityClassName | default "none" }}
            {{- end }}
            {{- with .Values.gateways.namespaces }}
            - --gateway-namespaces={{ join "," . }}
            {{- end }}
            {{- end }}
            {{- if eq .Values.mode "addon" }}
            - --mirror-addr=:15019
            {{- end }}
            - --trusted-gateway-namespaces={{ join "," .Values.gateways.trustedNamespaces }}
            {{- with .Values.network }}
            - --network={{ . }}
            {{- end }}
            {{- with .Values.trustDomain }}
            - --trust-domain={{ . }}
            {{- end }}
            {{- with .Values.caAddress }}
            - --ca-addr={{ . }}
            {{- end }}
            {{- with .Values.clusterDomain }}
            - --cluster-domain={{ . }}
            {{- end }}
            {{- with .Values.revision }}
            - --revision={{ . }}
            {{- end }}
            {{- if include "peerd.standalone" . }}
            - --kiali-addr=127.0.0.1:8080 # a port-forward reaches it
            {{- end }}
            {{- range $option, $value := .Values.settings }}
            - {{ print "--" $option "=" (include "peerd.setting" $value) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # This stays correct if a kustomize overlay changes the namespace.
            - name: PEERD_SYSTEM_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- if and (eq .Values.mode "addon") (not (hasKey (.Values.settings | default dict) "global-names")) }}
            - {name: PEERD_GLOBAL_NAMES_IF_NEW, value: asked}
            {{- end }}
            {{- if include "peerd.standalone" . }}
            - {name: CLUSTER_ID, value: {{ .Values.clusterId | quote }}} # for Kiali only
            {{- end }}
            {{- if .Values.inventories }}
            # Without credentials of its own, peerd must not take those of the node.
            - {name: AWS_EC2_METADATA_DISABLED, value: "true"}
            {{- end }}
            {{- if $awsSecret }}
            - {name: AWS_SHARED_CREDENTIALS_FILE, value: /var/run/secrets/aws/credentials}
            - {name: AWS_CONFIG_FILE, value: /var/run/secrets/aws/config}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: xds, containerPort: 15012}
            - {name: peers, containerPort: 15013}
            - {name: http-monitoring, containerPort: 15014}
            {{- if .Values.gateways.create }}
            - {name: gateways, containerPort: 15016}
            {{- end }}
            {{- if eq .Values.mode "addon" }}
            - {name: mirrors, containerPort: 15019}
            {{- end }}
          readinessProbe:
            httpGet: {path: /ready, port: http-monitoring}
            periodSeconds: 3
            # A fail-over keeps all replicas busy at once, and they must not leave their Service together.
            timeoutSeconds: 5
          livenessProbe:
            # Checks only that the process responds. A restart would not help if the API server is down.
            httpGet: {path: /version, port: http-monitoring}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            {{- include "peerd.resources" . | nindent 12 }}
          securityContext:
            {{- include "peerd.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/peerd}
            {{- if $claim }}
            - {name: snapshot, mountPath: /var/lib/peerd-snapshot}
            {{- end }}
            {{- if .Values.inventories }}
            - {name: inventories, mountPath: /etc/peerd, readOnly: true}
            {{- end }}
            {{- if $awsSecret }}
            - {name: aws, mountPath: /var/run/secrets/aws, readOnly: true}
            {{- end }}
            {{- if $xdsSecret }}
            - {name: xds-certificate, mountPath: /var/run/secrets/xds, readOnly: true}
            {{- end }}
            {{- if $asksCa }}
            - {name: istiod-token, mountPath: /var/run/secrets/tokens, readOnly: true}
            - {name: istiod-root, mountPath: /var/run/secrets/istio, readOnly: true}
            {{- end }}
      volumes:
        # This volume survives restarts of the container. Data that must survive the Pod is in generated objects.
        - name: state
          emptyDir: {}
        {{- with $claim }}
        - name: snapshot
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
        {{- if .Values.inventories }}
        - name: inventories
          secret: {secretName: {{ include "peerd.name" . }}-inventories}
        {{- end }}
        {{- with $awsSecret }}
        # Optional, so that peerd serves the cluster even if this Secret is missing.
        - name: aws
          secret: {secretName: {{ . | quote }}, optional: true}
        {{- end }}
        {{- with $xdsSecret }}
        # The kubelet reads this Secret, so peerd needs no right on it.
        - name: xds-certificate
          secret: {secretName: {{ . | quote }}}
        {{- end }}
        {{- if $asksCa }}
        # peerd gets its certificate from istiod or the external CA, like any workload.
        - name: istiod-token
          projected:
            sources:
              - serviceAccountToken: {path: istio-token, audience: istio-ca, expirationSeconds: 43200}
        - name: istiod-root
          configMap: {name: istio-ca-root-cert}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "peerd.selector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
