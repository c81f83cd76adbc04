{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The other nodes and the backup job. Probes need no rule, because a pod's own host can always reach it.
    - from:
        - podSelector:
            matchLabels: {{- include "quorate.nodeLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "quorate.toolLabels" (list . "backup") | nindent 14 }}
      ports: [{ port: 7101 }]
    {{- /* A rule with an empty list of sources would admit everyone. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports:
        - { port: 7101 }
        {{- range $.Values.networkPolicy.extraPorts }}
        - { port: {{ . }} }
        {{- end }}
    {{- end }}
{{- end }}
