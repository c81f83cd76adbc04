{{- $roll := include "quorate.roll" . | fromJson }}
{{- $refusal := "Nothing was changed, because the quorum is at risk.\nNot ready: %s\nThis upgrade would also stop: %s\nUpgrade again when all pods are ready." }}
{{- if $roll.removed }}
{{- fail (printf $refusal (join " " $roll.unready) (join " " $roll.removed)) }}
{{- else if and $roll.restarted (ne (int .Values.repairRevision) .Release.Revision) }}
{{- $remedy := printf "\nIf a pod needs this release to become ready, add: --set repairRevision=%d" .Release.Revision }}
{{- fail (print (printf $refusal (join " " $roll.unready) (join " " $roll.restarted)) $remedy) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "quorate.name" . }}
  replicas: {{ .Values.replicas }}
  # The bootstrap needs all pods, so they must start before the first one is ready.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  {{- if $roll.restarted }}
  # This revision is a repair, so only the pods that the operator deletes get it.
  updateStrategy: { type: OnDelete }
  {{- else }}
  # Helm must own rollingUpdate to remove it for a repair.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  {{- end }}
  selector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.nodeLabels" . | nindent 8 }}
      annotations: {{ merge (dict "checksum/pod" (include "quorate.nodeChecksum" .)) (.Values.podAnnotations | default dict) | toJson }}
    {{- include "quorate.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "quorate.claim" .Values.storage | nindent 8 }}
