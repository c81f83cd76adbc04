# Three replicas of the service, each with an embedded node. See docs/guide/deploying.md.
apiVersion: v1
kind: Service
metadata:
  name: notes
spec:
  selector: { app: notes }
  ports: [{ name: http, port: 80, targetPort: http }]
---
# Gives each pod the DNS name by which the other nodes reach it.
apiVersion: v1
kind: Service
metadata:
  name: notes-peers
spec:
  clusterIP: None
  # The pods must resolve each other before they can become ready.
  publishNotReadyAddresses: true
  selector: { app: notes }
  ports: [{ name: quorate, port: 7101 }]
---
# Draining the hosts stops one voter at a time. A rolling update ignores this budget.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: notes
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: notes }
---
# The nodes do not use TLS, so only the replicas and Prometheus may reach their port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: notes
spec:
  podSelector:
    matchLabels: { app: notes }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: http }]
    - from:
        - podSelector: { matchLabels: { app: notes } }
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports: [{ port: quorate }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notes
spec:
  serviceName: notes-peers
  replicas: 3
  # The default starts a pod only when the previous one is ready, but no node is ready without a quorum.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app: notes }
  template:
    metadata:
      labels: { app: notes }
    spec:
      automountServiceAccountToken: false
      # The preStop hook, the 25 s that the service gives to close(), and a margin.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: notes }
      volumes:
        - name: secret
          secret: { secretName: notes, defaultMode: 0440 }
      containers:
        - name: notes
          image: notes:1
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # A CPU limit can pause the leader long enough to cause an election.
          resources:
            requests: { cpu: 250m, memory: 512Mi }
          ports:
            - { name: http, containerPort: 3000 }
            - { name: quorate, containerPort: 7101 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: secret, mountPath: /etc/quorate, readOnly: true }
          env:
            - { name: HOST, value: 0.0.0.0 }
            # With the pod's name and its volume, a restarted pod keeps its data and its vote.
            - { name: QUORATE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: QUORATE_DATA_DIR, value: /var/lib/quorate/data }
            - name: QUORATE_PEERS
              value: notes-0=ws://notes-0.notes-peers:7101,notes-1=ws://notes-1.notes-peers:7101,notes-2=ws://notes-2.notes-peers:7101
            # Otherwise, the node listens at its own name, which may still resolve to the address of the previous pod.
            - { name: QUORATE_LISTEN, value: "ws://0.0.0.0:7101" }
            - { name: QUORATE_SECRET_FILE, value: /etc/quorate/secret }
            # For the command quorate, which learns the other members from this node.
            - { name: QUORATE_ENDPOINTS, value: "ws://127.0.0.1:7101" }
            # Set this to "false" once the cluster runs, so that lost volumes cannot lead to a new, empty cluster.
            - { name: QUORATE_BOOTSTRAP, value: "true" }
          lifecycle:
            # Requests still arrive until every proxy has learned that the pod is stopping.
            preStop: { exec: { command: [sleep, "5"] } }
          # /healthz does not depend on a quorum, so an outage never restarts the remaining nodes.
          startupProbe:
            httpGet: { path: /healthz, port: quorate }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: quorate }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 3
            timeoutSeconds: 3
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 2Gi } }
