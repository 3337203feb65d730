{{- if include "peerd.guardsGateways" . }}
{{- $envoy := get .Values.settings "envoy-image" | default (.Files.Get "files/envoy-image.txt") | toString | trim }}
{{- $reserved := list "default" "peerd" (get .Values.settings "peer-service-account" | toString) }}
{{- range regexFindAll "/[^ ,]+" (include "peerd.setting" (get .Values.settings "trusted-ztunnel-accounts")) -1 }}
{{- $reserved = append $reserved (trimPrefix "/" .) }}
{{- end }}
# Whoever may write a Deployment can run any Pod. This policy admits only the one of peerd/gateway/manifests.py, with
# what peerd/gateway/parameters.py lets users change. It lists the allowed fields, so a new field of Kubernetes is refused.
{{ include "peerd.policy" (list . "gateway-pods") }}
  matchConstraints:
    resourceRules:
      - apiGroups: [apps]
        apiVersions: ["*"]
        resources: [deployments]
        operations: [CREATE, UPDATE]
  variables:
    # With kustomize, patch these two together with --gateway-image and --envoy-image.
    - name: image
      expression: {{ include "peerd.image" . | toJson | squote }}
    - name: envoyImage
      expression: {{ regexReplaceAll "^(https?|oci|docker)://" $envoy "" | toJson | squote }}
    - name: pod
      expression: object.spec.template.spec
    - name: account
      expression: variables.pod.?serviceAccountName.orValue("default")
    - name: labels
      expression: object.spec.template.metadata.?labels.orValue({})
    - name: containers
      expression: variables.pod.containers + variables.pod.?initContainers.orValue([])
    - name: contexts
      expression: variables.containers.map(each, each.?securityContext.orValue({}))
    - name: otherImages
      expression: >-
        variables.containers.filter(each, each.image != (each.name == "envoy" ? variables.envoyImage : variables.image))
    - name: otherFields
      expression: >-
        variables.pod.filter(key, !(key in ["affinity", "automountServiceAccountToken", "containers", "dnsConfig",
        "dnsPolicy", "enableServiceLinks", "imagePullSecrets", "initContainers", "nodeSelector", "preemptionPolicy",
        "priorityClassName", "restartPolicy", "runtimeClassName", "schedulerName", "securityContext", "serviceAccount",
        "serviceAccountName", "terminationGracePeriodSeconds", "tolerations", "topologySpreadConstraints", "volumes"]))
  validations:
    - message: a gateway's Pod has only the fields that its parameters may set
      messageExpression: >-
        "a gateway's Pod may not have the field " + variables.otherFields[0] +
        "; remove it, or exempt the Deployment from the webhook that adds it"
      reason: Forbidden
      expression: variables.otherFields.size() == 0
    - message: a gateway has only the containers envoy, companion and identity; remove the others from its Deployment
      reason: Forbidden
      expression: variables.containers.all(each, each.name in ["envoy", "companion", "identity"])
    - message: a gateway runs only the images of the chart peerd
      messageExpression: >-
        "a gateway runs only " + variables.image + " and " + variables.envoyImage + ", not " + variables.otherImages[0].image +
        "; set the values image and settings.envoy-image of the chart peerd to the names that are to run"
      reason: Forbidden
      expression: variables.otherImages.size() == 0
    - message: a gateway runs only Envoy and `peerd gateway`, with their usual arguments
      reason: Forbidden
      expression: >-
        variables.containers.all(each, each.name == "envoy" ?
        each.?command.orValue([]) == ["envoy"] && each.?workingDir.orValue("") == "/var/run/peerd-gateway" &&
        each.?args.orValue([]).all(word, word.matches("^([0-9]+|-c|envoy[.]json|immediate|warning|--(disable-hot-restart|drain-time-s|drain-strategy|file-flush-interval-msec|log-level|concurrency))$")) :
        !has(each.command) && !has(each.workingDir) && each.?args.orValue([""])[0] == "gateway" &&
        each.args.all(word, word in ["gateway", "--once", "--dir=/var/run/peerd-gateway",
        "--roots=/var/run/secrets/istio/root-cert.pem", "--token=/var/run/secrets/tokens/istio-token"] ||
        word.matches("^--(xds|peers)=(istiod|peerd)(-[-a-z0-9]+)?[.]{{ .Release.Namespace }}[.]svc:1501[36]$") ||
        word.matches("^--(gateway|account|ca|trust-domain|system-namespace|peerd-account|cluster-id|pod|ip|drain-notice-seconds|drain-seconds|log-format)=")))
    # A probe or a hook can run a command, or make the kubelet call any address.
    - message: a gateway's containers have no further probes, hooks, host ports, devices or envFrom; remove them from its Deployment
      reason: Forbidden
      expression: >-
        variables.containers.all(each, each.all(key, key in ["args", "command", "env", "image", "imagePullPolicy",
        "lifecycle", "name", "ports", "readinessProbe", "resources", "securityContext", "terminationMessagePath",
        "terminationMessagePolicy", "volumeMounts", "workingDir"]) &&
        each.terminationMessagePath == "/dev/termination-log" &&
        each.?ports.orValue([]).all(port, !has(port.hostPort)) &&
        each.?lifecycle.orValue({}).all(hook, hook == "preStop" && has(each.lifecycle.preStop.sleep)) &&
        (!has(each.readinessProbe) || (has(each.readinessProbe.httpGet) && !has(each.readinessProbe.httpGet.host))))
    - message: a gateway's variables come from no Secret or ConfigMap, and change neither its code nor its options; remove them from its Deployment
      reason: Forbidden
      expression: >-
        variables.containers.all(each, each.?env.orValue([]).all(variable,
        variable.?valueFrom.orValue({}).all(source, source in ["fieldRef", "resourceFieldRef"]) &&
        (variable.name in ["PEERD_GATEWAY_MEMORY_BYTES", "PEERD_GATEWAY_TRUST_JSON", "PEERD_GATEWAY_TRUSTED_DOMAINS"] ||
        !variable.name.matches("^(PEERD_|LD_|PYTHON|OPENSSL_|GCONV_|PATH$|HOME$)"))))
    # The API server accepts no token for istio-ca. A volume in another place could replace the image's code.
    - message: a gateway mounts only an emptyDir, its token for istio-ca and the ConfigMap istio-ca-root-cert; remove other volumes from its Deployment
      reason: Forbidden
      expression: >-
        variables.pod.?volumes.orValue([]).all(each, has(each.emptyDir) ||
        each.?configMap.?name.orValue("") == "istio-ca-root-cert" || (has(each.projected) &&
        each.projected.sources.all(source, source.?serviceAccountToken.?audience.orValue("") == "istio-ca"))) &&
        variables.containers.all(each, each.?volumeMounts.orValue([]).all(mount, mount.mountPath in
        ["/var/run/secrets/tokens", "/var/run/secrets/istio"] || (mount.mountPath == "/var/run/peerd-gateway" &&
        variables.pod.volumes.exists(volume, volume.name == mount.name && has(volume.emptyDir)))))
    - message: a gateway runs without root, privileges and capabilities, and with seccomp and AppArmor
      reason: Forbidden
      expression: >-
        variables.pod.securityContext.?runAsNonRoot.orValue(false) && has(variables.pod.securityContext.seccompProfile) &&
        (variables.contexts + [variables.pod.securityContext]).all(each, each.all(key, key in ["allowPrivilegeEscalation",
        "capabilities", "fsGroup", "fsGroupChangePolicy", "privileged", "readOnlyRootFilesystem", "runAsGroup",
        "runAsNonRoot", "runAsUser", "seccompProfile"]) &&
        each.?runAsNonRoot.orValue(true) && each.?runAsUser.orValue(1) != 0 && !each.?privileged.orValue(false) &&
        each.?seccompProfile.?type.orValue("") != "Unconfined") &&
        variables.contexts.all(each, !each.?allowPrivilegeEscalation.orValue(true) &&
        each.?readOnlyRootFilesystem.orValue(false) && "ALL" in each.?capabilities.?drop.orValue([]) && !has(each.capabilities.add)) &&
        object.spec.template.metadata.?annotations.orValue({}).all(key, !key.startsWith("container.apparmor.") ||
        object.spec.template.metadata.annotations[key] != "unconfined")
    # The CA gives a ztunnel's account the identities of other Pods, and peers take peerd's for a control plane.
    - message: a gateway may not have the account of istiod, a ztunnel or peerd; name another in the Gateway's annotation gateway.istio.io/service-account
      reason: Forbidden
      expression: >-
        !(variables.account in {{ $reserved | compact | uniq | toJson }} || variables.account.matches("^(istiod|ztunnel)(-|$)"))
    # A program that is installed later may give rights to an account of that name. None does so for the usual account,
    # whose Pods have such a token after a rollback to an earlier image.
    - message: a gateway's Pod gets no token for the API server; use the chart and the image of the same release
      reason: Forbidden
      expression: '!variables.pod.?automountServiceAccountToken.orValue(variables.account != "istio-eastwest")'
    - message: a gateway's Pods get no sidecar, and not the labels of istiod, a ztunnel or peerd; remove these from the Gateway and its parameters
      reason: Forbidden
      expression: >-
        object.spec.selector == {"matchLabels": {"gateway.networking.k8s.io/gateway-name": object.metadata.name}} &&
        variables.labels[?"sidecar.istio.io/inject"].orValue("") == "false" &&
        ["app", "istio"].all(key, !(variables.labels[?key].orValue("") in ["istiod", "pilot", "ztunnel"])) &&
        !(variables.labels[?"app.kubernetes.io/name"].orValue("") == "peerd" &&
        variables.labels[?"app.kubernetes.io/instance"].orValue("").matches("^peerd(-|$)"))
---
{{ include "peerd.binding" (list . "gateway-pods") }}
{{- end }}
