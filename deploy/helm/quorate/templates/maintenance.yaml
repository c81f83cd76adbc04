{{- with $claim := .Values.maintenance }}
{{- $name := include "quorate.name" $ }}
{{- $pod := regexMatch (printf "^data-%s-[0-9]+$" $name) $claim | ternary (trimPrefix "data-" $claim) "" }}
{{- if not (or $pod (eq $claim (printf "%s-backup" $name))) }}
{{- fail (printf "maintenance must name a volume claim, such as data-%s-0 or %s-backup, but is %q." $name $name $claim) }}
{{- end }}
{{- $isBesideNode := and $pod (lt (splitList "-" $claim | last | atoi) (int $.Values.replicas)) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-maintenance
  labels: {{- include "quorate.labels" $ | nindent 4 }}
spec:
  # Otherwise, a command could reach the pod of the previous volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "quorate.toolLabels" (list $ "maintenance") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.toolLabels" (list $ "maintenance") | nindent 8 }}
    spec:
      # As the first process of a container, sleep ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      {{- if $isBesideNode }}
      # Only one host at a time can mount the volume.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { statefulset.kubernetes.io/pod-name: {{ $pod }} } }
      {{- else if ($.Values.affinity).nodeAffinity }}
      affinity: { nodeAffinity: {{ toJson $.Values.affinity.nodeAffinity }} }
      {{- end }}
      {{- include "quorate.pod" $ | nindent 6 }}
        - name: data
          persistentVolumeClaim: { claimName: {{ $claim }} }
      containers:
        - name: maintenance
          {{- include "quorate.container" $ | nindent 10 }}
          # A rebuild or a restore needs the memory of a node. Beside a running node, the host may not have that much.
          resources: {{ or $isBesideNode (empty $pod) | ternary $.Values.backup.resources $.Values.resources | toJson }}
          command: [sleep, infinity]
          workingDir: /var/lib/quorate
          {{- with $pod }}
          env:
            - { name: NODE_ID, value: {{ . }} }
            - { name: NODE_ADDRESS, value: {{ include "quorate.address" (list $ .) | quote }} }
          {{- end }}
{{- end }}
