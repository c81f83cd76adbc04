{{- if not (or .Values.tlsSecret .Values.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  {{- $current := lookup "v1" "Secret" .Release.Namespace (include "quorate.name" .) }}
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $current }}
{{- end }}
