{{- define "quorate.nodePod" -}}
spec:
  {{- include "quorate.pod" . | nindent 2 }}
    - name: credentials
      secret:
        secretName: {{ include "quorate.nodeSecret" . | quote }}
        defaultMode: 0440
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.affinity }}
  affinity: {{ include "quorate.setEntries" . }}
  {{- end }}
  {{- $ownNodes := dict "matchLabels" (include "quorate.nodeLabels" . | fromYaml) }}
  {{- with .Values.topologySpreadConstraints }}
  topologySpreadConstraints:
    {{- range . }}
    - {{ set (deepCopy .) "labelSelector" (hasKey . "labelSelector" | ternary .labelSelector $ownNodes) | toJson }}
    {{- end }}
  {{- end }}
  containers:
    - name: quorate
      {{- include "quorate.container" . | nindent 6 }}
        - { name: credentials, mountPath: /etc/quorate, readOnly: true }
      resources: {{ include "quorate.setEntries" .Values.resources }}
      command:
        - sh
        - -c
        # [::] also accepts IPv4, but a kernel without IPv6 cannot listen there.
        - |
          case $POD_IPS in *:*) QUORATE_LISTEN=$(echo "$QUORATE_LISTEN" | sed 's|//0.0.0.0:|//[::]:|') ;; esac
          exec quorate node
      ports: [{ name: quorate, containerPort: 7101 }]
      # QUORATE_ID must come first, because other variables refer to it.
      env:
        - { name: QUORATE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
        - { name: POD_IPS, valueFrom: { fieldRef: { fieldPath: status.podIPs } } }
        - { name: QUORATE_PEERS, value: {{ include "quorate.peers" . | quote }} }
        - { name: QUORATE_LISTEN, value: "{{ include "quorate.scheme" . }}://0.0.0.0:7101" }
        - { name: QUORATE_DATA_DIR, value: /var/lib/quorate/data }
        - { name: QUORATE_BOOTSTRAP, value: {{ quote .Values.bootstrap }} }
        - { name: QUORATE_ENDPOINTS, value: {{ include "quorate.endpoints" . | quote }} }
        {{- if .Values.tlsSecret }}
        - { name: QUORATE_TLS_CA, value: /etc/quorate/ca.crt }
        - { name: QUORATE_TLS_CERT, value: /etc/quorate/node-$(QUORATE_ID).crt }
        - { name: QUORATE_TLS_KEY, value: /etc/quorate/node-$(QUORATE_ID).key }
        {{- else }}
        - { name: QUORATE_SECRET_FILE, value: /etc/quorate/secret }
        {{- end }}
        {{- range .Values.extraEnv }}
        - {{ toJson . }}
        {{- end }}
      {{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" }}
      # /healthz does not depend on a quorum, so an outage never restarts the remaining nodes.
      startupProbe:
        httpGet: { path: /healthz, port: quorate, scheme: {{ $scheme }} }
        periodSeconds: 2
        failureThreshold: 300
      livenessProbe:
        httpGet: { path: /healthz, port: quorate, scheme: {{ $scheme }} }
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: { path: /readyz, port: quorate, scheme: {{ $scheme }} }
        periodSeconds: 3
        timeoutSeconds: 3
{{- end -}}

{{/* Each pod has this as an annotation, so that an upgrade can tell which pods it would restart. */}}
{{- define "quorate.nodeChecksum" -}}
{{ list (include "quorate.nodePod" .) (include "quorate.setEntries" .Values.podAnnotations) | toJson | sha256sum }}
{{- end -}}

{{/*
Compares the running pods with this release, and returns JSON:

  unready    The names of the pods that are missing or not ready.
  outdated   Those of them that have another release.
  restarted  The ready pods that Kubernetes would restart without waiting for an unready pod.
  shrinks    True if the release removes some of the pods, but not all.

Kubernetes replaces pods from the highest number down. With podManagementPolicy Parallel, it waits only for the pods above the
next one, and ignores the disruption budget (kubernetes/kubernetes#96218). Without access to the cluster, all pods are missing.
*/}}
{{- define "quorate.roll" -}}
{{- $name := include "quorate.name" . -}}
{{- $checksum := include "quorate.nodeChecksum" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- /* kubectl set image does not change the checksum, but Helm reverts it. */ -}}
{{- $changesImage := and $running (ne .Values.image (first $running.spec.template.spec.containers).image) -}}
{{- $unready := list }}{{ $outdated := list }}{{ $restarted := list -}}
{{- range $n := until $replicas -}}
  {{- $podName := printf "%s-%d" $name $n -}}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName -}}
  {{- $isOutdated := and $pod (or $changesImage (ne $checksum (dig "metadata" "annotations" "checksum/pod" "" $pod))) -}}
  {{- $isReady := false -}}
  {{- range dig "status" "conditions" list $pod -}}
    {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $isReady = true }}{{ end -}}
  {{- end -}}
  {{- if not $isReady -}}
    {{- $unready = append $unready $podName -}}
    {{- if $isOutdated }}{{ $outdated = append $outdated $podName }}{{ end -}}
  {{- else if and $isOutdated $unready -}}
    {{- $restarted = append $restarted $podName -}}
  {{- end -}}
{{- end -}}
{{- $shrinks := and (gt $replicas 0) (lt $replicas (dig "spec" "replicas" 0 $running | int)) -}}
{{- dict "unready" $unready "outdated" $outdated "restarted" $restarted "shrinks" $shrinks | toJson -}}
{{- end -}}
