{{- if include "quorate.hasBackupJob" . }}
{{- /*
The volume claim is not part of the chart. Most storage classes bind a claim at its first use, so helm --wait would wait
for the first backup.
*/}}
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
          labels: {{- include "quorate.toolLabels" (list . "backup") | nindent 12 }}
        spec:
          restartPolicy: Never
          {{- with (.Values.affinity).nodeAffinity }}
          affinity: { nodeAffinity: {{ toJson . }} }
          {{- end }}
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
                    echo 'No backup was taken, because the Secret {{ include "quorate.backupSecret" . }} has no token.' >&2
                    echo 'See "Set up backups" in deploy/kubernetes.md.' >&2
                    exit 1
                  fi
                  {{- if not .Values.tlsSecret }}
                  # An image of 0.1.0 needs no permission, and would refuse the variable.
                  if quorate snapshot save --help | grep -q allow-plaintext-token; then
                    export QUORATE_ALLOW_PLAINTEXT_TOKEN=true
                  fi
                  {{- end }}
                  cd /var/lib/quorate
                  rm -f ./*.partial
                  quorate snapshot save "$(date -u +%Y-%m-%dT%H%M%SZ).snapshot"
                  ls -r ./*.snapshot | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm
{{- end }}
