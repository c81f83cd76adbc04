# Build the image with deploy/Dockerfile, and push it to a registry that your cluster can reach.
image: quorate:0.2.0
imagePullSecrets: []

# Use 3 or 5. Replicas that you add later become spares until you raise the target number of voters.
# 0 stops the cluster and its backups, and keeps the volumes.
replicas: 3
clusterDomain: cluster.local

# Set this to false once the cluster runs. Pods that have lost their volumes then wait, instead of creating a new cluster.
bootstrap: true

# The chart refuses an upgrade that could take the quorum: one that shrinks the cluster, or that would restart a ready
# pod while another is not ready. The refusal says when to set this, and to which number. It applies to one revision.
# A tool that only renders the chart, such as Argo CD, gets no refusal.
confirmRevision: 0

# The name of a volume claim, such as data-quorate-0 or quorate-backup. If this is set, a maintenance pod mounts that
# volume, so that you can run quorate doctor, rebuild and snapshot restore. See deploy/kubernetes.md.
maintenance: ""

# A Secret whose key "secret" holds the peer secret. Either this or tlsSecret is required. The chart generates no
# secret, because a tool that only renders it, such as Argo CD, would get a new one each time.
existingSecret: ""

# A Secret with the output of `quorate cert`: ca.crt, and node-POD.crt and node-POD.key for each pod. If this is set,
# the nodes use mutual TLS instead of a peer secret.
tlsSecret: ""

storage:
  # Enough for a quota of up to 512 MiB. For a larger quota, see "Memory and disk" in docs/guide/production.md.
  # To change it later, see "Enlarge the volumes" in deploy/kubernetes.md.
  size: 8Gi
  # If this is empty, the default storage class is used. Writes wait for disk syncs, so choose a fast one.
  className: ""

# A CPU limit can pause the leader long enough to cause an election. The whole store is held in memory.
# The request covers the default quota, and a hostile user who fills every limit (see "Shared limits" in docs/internals/overload.md).
# If you trust your clients, 384Mi is enough. If you raise the quota, add four times the increase, and raise the heap
# limit (see "Memory and disk" in docs/guide/production.md).
resources:
  requests: { cpu: 250m, memory: 1Gi }

networkPolicy:
  enabled: true
  # Who may connect, besides the pods of this release. Each item is a NetworkPolicyPeer. The default admits the pods in
  # the release's namespace, and those in the namespace "monitoring", where Prometheus usually runs.
  clients:
    - podSelector: {}
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
  # The ports that clients may use besides 7101. Add the etcd port if you set QUORATE_ETCD_LISTEN in extraEnv.
  extraPorts: []

# Further variables, such as { name: QUORATE_ELECTION_TIMEOUT_MS, value: "500-1000" }.
extraEnv: []
podAnnotations: {}
priorityClassName: ""
# A constraint without a labelSelector counts the nodes of this release. By default, two pods share a host only if
# each host that they tolerate already has one.
topologySpreadConstraints:
  - {
      topologyKey: kubernetes.io/hostname,
      maxSkew: 1,
      whenUnsatisfiable: DoNotSchedule,
      nodeTaintsPolicy: Honor,
    }
  - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway }
# The backup and maintenance pods get only its nodeAffinity. A podAntiAffinity between the nodes selects the labels
# app.kubernetes.io/name: quorate and app.kubernetes.io/instance: RELEASE.
affinity: {}

# Unlike the values above, these also apply to the backup and maintenance pods.
nodeSelector: {}
tolerations: []
# Your values are merged with these. To remove one, as OpenShift requires for the ids, set it to "".
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# No backup is taken until you create a volume claim and a token. See "Set up backups" in deploy/kubernetes.md.
# Until then, each run of the job fails. To remove the job, set backup.enabled to false.
backup:
  # A Secret whose key "token" holds the token of a user with the role "backup". The default is the name of the CronJob.
  tokenSecret: ""
  schedule: "17 * * * *"
  # The number of backups to keep.
  keep: 24
  resources:
    requests: { cpu: 100m, memory: 256Mi }
