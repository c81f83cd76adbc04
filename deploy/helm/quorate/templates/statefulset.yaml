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
  selector:
    matchLabels: {{- include "quorate.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.nodeLabels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
        - name: credentials
          secret:
            secretName: {{ coalesce .Values.tlsSecret .Values.existingSecret (include "quorate.name" .) }}
            defaultMode: 0440
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.nodeLabels" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          command: [quorate, node]
          ports: [{ name: quorate, containerPort: 7101 }]
          env:
            - { name: QUORATE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: QUORATE_PEERS, value: {{ include "quorate.peers" . | quote }} }
            - { name: QUORATE_LISTEN, value: "{{ include "quorate.scheme" . }}://0.0.0.0:7101" }
            - { name: QUORATE_DATA_DIR, value: /var/lib/quorate/data }
            - { name: QUORATE_BOOTSTRAP, value: {{ quote .Values.bootstrap }} }
            {{- include "quorate.env" . | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- $scheme := empty .Values.tlsSecret | ternary "HTTP" "HTTPS" }}
          # /healthz does not depend on a quorum, so an outage never restarts the remaining nodes.
          startupProbe:
            httpGet: { path: /healthz, port: quorate, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: quorate, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: quorate, scheme: {{ $scheme }} }
            periodSeconds: 3
            timeoutSeconds: 3
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{- include "quorate.claim" .Values.storage | nindent 8 }}
