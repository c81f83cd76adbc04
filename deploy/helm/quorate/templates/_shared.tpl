{{- define "quorate.name" -}}
{{- $name := contains "quorate" .Release.Name | ternary .Release.Name (printf "%s-quorate" .Release.Name) -}}
{{- if gt (len $name) 45 }}{{ fail (printf "The name %s must have at most 45 characters. Use a shorter release name." $name) }}{{ end -}}
{{- $name -}}
{{- end -}}

{{- define "quorate.labels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "quorate.nodeLabels" -}}
{{ include "quorate.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/*
Takes a list of the chart's context and a pod's purpose. These pods have another name, so that an anti-affinity
between the nodes does not keep them off the nodes' hosts.
*/}}
{{- define "quorate.toolLabels" -}}
app.kubernetes.io/name: quorate-{{ last . }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end -}}

{{/* A map as JSON, without the entries that are null or "". Helm keeps a null in some cases, and drops it in others. */}}
{{- define "quorate.setEntries" -}}
{{- $entries := dict -}}
{{- range $key, $value := . -}}
{{- if not (has (toJson $value) (list "null" "\"\"")) }}{{ $_ := set $entries $key $value }}{{ end -}}
{{- end -}}
{{- toJson $entries -}}
{{- end -}}

{{- define "quorate.scheme" -}}{{ if .Values.tlsSecret }}wss{{ else }}ws{{ end }}{{- end -}}

{{/* Takes a list of the chart's context and a pod's name. */}}
{{- define "quorate.address" -}}
{{- $chart := first . -}}
{{ include "quorate.scheme" $chart }}://{{ last . }}.{{ include "quorate.name" $chart }}.{{ $chart.Release.Namespace }}.svc.{{ $chart.Values.clusterDomain }}:7101
{{- end -}}

{{/* POD=ADDRESS for each pod, separated by commas. */}}
{{- define "quorate.peers" -}}
{{- range $n := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "quorate.name" $) $n -}}
{{ if $n }},{{ end }}{{ $pod }}={{ include "quorate.address" (list $ $pod) }}
{{- end -}}
{{- end -}}

{{- define "quorate.endpoints" -}}{{ regexReplaceAll "[^,=]+=" (include "quorate.peers" .) "" }}{{- end -}}

{{/* The name of the Secret with the nodes' credentials. */}}
{{- define "quorate.nodeSecret" -}}
{{- $name := include "quorate.name" . -}}
{{- $create := printf "secret=$(openssl rand -hex 32) && kubectl create secret generic %s --namespace %s --from-file=secret=/dev/stdin <<<\"$secret\"" $name .Release.Namespace -}}
{{- coalesce .Values.tlsSecret .Values.existingSecret | required (printf "The nodes need a peer secret. Create it once, and then set existingSecret=%s:\n\n  %s" $name $create) -}}
{{- end -}}

{{/* The job exists by default, because an upgrade must not remove it from a release that relies on that default. */}}
{{- define "quorate.hasBackupJob" -}}{{ if ne (toJson .Values.backup.enabled) "false" }}true{{ end }}{{- end -}}

{{- define "quorate.backupSecret" -}}
{{ .Values.backup.tokenSecret | default (printf "%s-backup" (include "quorate.name" .)) }}
{{- end -}}

{{/* Ends with the list of volumes, to which the caller adds its own. */}}
{{- define "quorate.pod" -}}
automountServiceAccountToken: false
# Service links would add variables that start with QUORATE_.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ include "quorate.setEntries" .Values.podSecurityContext }}
volumes:
  - { name: temporary, emptyDir: {} }
{{- end -}}

{{/* Ends with the list of mounts, to which the caller may add its own. */}}
{{- define "quorate.container" -}}
image: {{ .Values.image | quote }}
# Kubernetes' default, which it would otherwise keep from the first image, even if that name was wrong.
imagePullPolicy: {{ regexMatch "(:latest|(^|/)[^:/]+)$" .Values.image | ternary "Always" "IfNotPresent" }}
securityContext: {{ include "quorate.setEntries" .Values.securityContext }}
volumeMounts:
  - { name: data, mountPath: /var/lib/quorate }
  - { name: temporary, mountPath: /tmp }
{{- end -}}
