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

{{- define "quorate.backupSecret" -}}
{{ .Values.backup.tokenSecret | default (printf "%s-backup" (include "quorate.name" .)) }}
{{- end -}}

{{/* The command that creates the backup job's user and Secret. */}}
{{- define "quorate.backupSetup" -}}
kubectl exec --namespace {{ .Release.Namespace }} {{ include "quorate.name" . }}-0 -- quorate user add backup --roles backup | kubectl create secret generic --namespace {{ .Release.Namespace }} {{ include "quorate.backupSecret" . }} --from-file=token=/dev/stdin
{{- end -}}

{{/* Ends with the list of volumes, to which the caller adds its own. */}}
{{- define "quorate.pod" -}}
automountServiceAccountToken: false
# Service links would add variables that start with QUORATE_.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
volumes:
  - { name: temporary, emptyDir: {} }
{{- end -}}

{{/* Ends with the list of mounts, to which the caller may add its own. */}}
{{- define "quorate.container" -}}
image: {{ .Values.image | quote }}
# Kubernetes' default, which it would otherwise keep from the first image, even if that name was wrong.
imagePullPolicy: {{ regexMatch "(:latest|(^|/)[^:/]+)$" .Values.image | ternary "Always" "IfNotPresent" }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: data, mountPath: /var/lib/quorate }
  - { name: temporary, mountPath: /tmp }
{{- end -}}

{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ .size }} } }
{{- with .className }}
storageClassName: {{ . }}
{{- end }}
{{- end -}}
