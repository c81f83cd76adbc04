{{- if .Values.backup.enabled }}
{{- if lt (int .Values.backup.keep) 1 }}{{ fail "backup.keep must be at least 1." }}{{ end }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "quorate.name" . }}-backup
  # The claim lacks the release's labels, so that deleting the nodes' claims by label does not delete the backups.
  annotations: { helm.sh/resource-policy: keep }
spec: {{- include "quorate.claim" .Values.backup | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "quorate.name" . }}-backup
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  suspend: {{ eq (int .Values.replicas) 0 }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # The alert QuorateBackupFailing waits five minutes longer.
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels: {{- include "quorate.labels" . | nindent 12 }}
        spec:
          restartPolicy: Never
          {{- include "quorate.pod" . | nindent 10 }}
            - name: credentials
              projected:
                defaultMode: 0440
                sources:
                  # Without the token, the job fails with a message instead of staying pending.
                  - secret: { name: {{ include "quorate.backupSecret" . }}, optional: true, items: [{ key: token, path: token }] }
                  {{- with .Values.tlsSecret }}
                  - secret: { name: {{ . }}, items: [{ key: ca.crt, path: ca.crt }] }
                  {{- end }}
            - name: data
              persistentVolumeClaim: { claimName: {{ include "quorate.name" . }}-backup }
          containers:
            - name: backup
              {{- include "quorate.container" . | nindent 14 }}
                - { name: credentials, mountPath: /etc/quorate, readOnly: true }
              resources: {{ toJson .Values.backup.resources }}
              env:
                - { name: QUORATE_ENDPOINTS, value: {{ include "quorate.endpoints" . | quote }} }
                - { name: QUORATE_TOKEN_FILE, value: /etc/quorate/token }
                {{- if .Values.tlsSecret }}
                - { name: QUORATE_TLS_CA, value: /etc/quorate/ca.crt }
                {{- end }}
              command:
                - sh
                - -ec
                - |
                  if [ ! -s "$QUORATE_TOKEN_FILE" ]; then
                    echo 'No backup was taken, because the Secret {{ include "quorate.backupSecret" . }} has no token. Create it:' >&2
                    echo '{{ include "quorate.backupSetup" . }}' >&2
                    exit 1
                  fi
                  cd /var/lib/quorate
                  rm -f ./*.partial
                  quorate snapshot save "$(date -u +%Y-%m-%dT%H%M%SZ).snapshot"
                  ls -r ./*.snapshot | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm
{{- end }}
