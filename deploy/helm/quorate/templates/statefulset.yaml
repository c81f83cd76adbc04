{{- $roll := include "quorate.roll" . | fromJson }}
{{- $risks := list }}
{{- if $roll.shrinks }}
{{- $risks = append $risks "It removes pods that may be voters. First lower the number of voters with quorate member target, and wait until quorate member list shows only the remaining pods as voters. Then confirm." }}
{{- end }}
{{- if $roll.restarted }}
{{- $risks = append $risks (printf "It would restart ready pods (%s) while others are not ready (%s). Upgrade again when all are ready. If they need this release to become ready, confirm: it then restarts no ready pod." (join " " $roll.restarted) (join " " $roll.unready)) }}
{{- end }}
{{- if and $risks (ne (int .Values.confirmRevision) .Release.Revision) }}
{{- fail (printf "Nothing was changed, because this upgrade could take the quorum.\n%s\nTo confirm, add: --set confirmRevision=%d" (join "\n" $risks) .Release.Revision) }}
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
      annotations: {{ merge (dict "checksum/pod" (include "quorate.nodeChecksum" .)) (include "quorate.setEntries" .Values.podAnnotations | fromJson) | toJson }}
    {{- include "quorate.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
