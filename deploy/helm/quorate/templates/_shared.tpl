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

{{/* POD=ADDRESS for each pod, separated by commas. */}}
{{- define "quorate.peers" -}}
{{- $name := include "quorate.name" . -}}
{{- range $n := until (int .Values.replicas) -}}
{{ if $n }},{{ end }}{{ $name }}-{{ $n }}={{ include "quorate.scheme" $ }}://{{ $name }}-{{ $n }}.{{ $name }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:7101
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

{{/* The variables of a node and of the commands that run in its pod. QUORATE_ID must come first. */}}
{{- define "quorate.env" -}}
- { name: QUORATE_ENDPOINTS, value: {{ include "quorate.endpoints" . | quote }} }
{{- if .Values.tlsSecret }}
- { name: QUORATE_TLS_CA, value: /etc/quorate/ca.crt }
- { name: QUORATE_TLS_CERT, value: /etc/quorate/node-$(QUORATE_ID).crt }
- { name: QUORATE_TLS_KEY, value: /etc/quorate/node-$(QUORATE_ID).key }
{{- else }}
- { name: QUORATE_SECRET_FILE, value: /etc/quorate/secret }
{{- end }}
{{- end -}}

{{/* Ends with the list of volumes, to which the caller adds "credentials". */}}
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

{{- define "quorate.container" -}}
image: {{ .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
volumeMounts:
  - { name: data, mountPath: /var/lib/quorate }
  - { name: credentials, mountPath: /etc/quorate, readOnly: true }
  - { name: temporary, mountPath: /tmp }
{{- end -}}

{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ .size }} } }
{{- with .className }}
storageClassName: {{ . }}
{{- end }}
{{- end -}}
