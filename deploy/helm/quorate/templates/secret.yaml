{{- if not (or .Values.tlsSecret .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace (include "quorate.name" .))) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  # A hook is not part of a revision, so a rollback cannot bring back a secret that has been rotated.
  annotations: { helm.sh/hook: "pre-install,pre-upgrade" }
data:
  secret: {{ randAlphaNum 48 | b64enc }}
{{- end }}
