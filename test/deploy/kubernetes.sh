#!/usr/bin/env bash
# Runs a single-node Kubernetes in the working directory, until standard input ends. It imports images/*.tar, writes
# logs/*.log, and then prints "ready". The programs must be on the PATH, and CNI_PATH must name the network plugins.
#
# The cluster has its own namespaces, and cgroups below those of the caller. It can change no sysctl of the machine.
set -euo pipefail
controllers=(blkio cpu cpuacct cpuset devices freezer memory pids)
address=10.88.0.1

# Controllers can share a hierarchy, as cpu and cpuacct usually do.
hierarchies=$(for name in "${controllers[@]}"; do basename "$(realpath "/sys/fs/cgroup/$name")"; done | sort -u)

create_cgroups() {
  mkdir cgroups
  for name in $hierarchies; do
    parent=/sys/fs/cgroup/$name$(awk -F: -v name="$name" '$2 == name { print $3 }' /proc/self/cgroup)
    mkdir "$parent/quorate-test-$$"
    ln -s "$parent/quorate-test-$$" "cgroups/$name"
  done
  for file in cpuset.cpus cpuset.mems; do cat "cgroups/cpuset/../$file" >"cgroups/cpuset/$file"; done
}

remove_cgroups() {
  for link in cgroups/*; do find "$(realpath "$link")" -depth -type d -exec rmdir {} +; done
}

# Covers a file with one that has the given text.
cover() {
  printf '%b\n' "$2" >"covers/${1//\//-}"
  mount --bind "covers/${1//\//-}" "$1"
}

isolate() {
  hostname node
  for name in $hierarchies; do mount --mkdir --bind "cgroups/$name/" "mounts/$name"; done
  umount --recursive --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for name in $hierarchies; do mount --mkdir --move "mounts/$name" "/sys/fs/cgroup/$name"; done
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  mkdir covers
  # The kubelet would set these.
  for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    cover "/proc/sys/${pair%=*}" "${pair#*=}"
  done
  [[ ! -e /dev/kmsg ]] || mount --bind /dev/null /dev/kmsg
  for folder in /run /var/lib /var/log /opt; do mount -t tmpfs tmpfs $folder; done
  # The resolver's configuration may be a link into /run.
  resolver=$(realpath --canonicalize-missing /etc/resolv.conf)
  [[ -e $resolver ]] || install -D /dev/null "$resolver"
  # Commands in these namespaces resolve names as a pod does, so a client needs no pod.
  cover /etc/resolv.conf "nameserver $address\nsearch default.svc.cluster.local\noptions ndots:2"
  cover /etc/hosts "127.0.0.1 localhost\n$address node"
  mount --make-rshared /
  ip link set lo up
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $address/24 dev cni0
  ip link set cni0 up
  ip route add default dev cni0
}

configure() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=api -days 1 \
    -addext subjectAltName=IP:127.0.0.1 -keyout api.key -out api.crt 2>logs/openssl.log
  echo "test-token,admin,admin,system:masters" >tokens
  install --mode 600 /dev/stdin kubeconfig <<END
current-context: test
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", certificate-authority: $PWD/api.crt } }]
users: [{ name: test, user: { token: test-token } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
END
  install -D /dev/stdin cni/bridge.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "cni0", "isGateway": true,
  "ipam": { "type": "host-local", "subnet": "${address%.1}.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
  cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = { bin_dir = "$CNI_PATH", conf_dir = "$PWD/cni" }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: { KubeletInUserNamespace: true }
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
failSwapOn: false
makeIPTablesUtilChains: false
hairpinMode: none
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
evictionHard: { memory.available: 10Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
volumePluginDir: $PWD/plugins
END
  cat >Corefile <<END
.:53 {
  bind $address
  kubernetes cluster.local {
    kubeconfig $PWD/kubeconfig test
  }
  cache 30
}
END
}

start() { "$@" >"logs/$1.log" 2>&1 & }
retry() { until "$@" >>logs/retries.log 2>&1; do sleep 1; done; }

start_programs() {
  start etcd --data-dir /var/lib/etcd --heartbeat-interval 500 --election-timeout 2500
  start containerd --config containerd.toml
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address \
    --endpoint-reconciler-type none --token-auth-file tokens --tls-cert-file api.crt --tls-private-key-file api.key \
    --service-account-issuer test --service-account-key-file api.crt --service-account-signing-key-file api.key \
    --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --enable-priority-and-fairness=false
  retry ctr version
  for image in images/*.tar; do ctr --namespace k8s.io images import "$image" >>logs/images.log; done
  retry kubectl get --raw /readyz
  # On a busy machine, the node lifecycle controller could evict every pod.
  start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api.crt \
    --service-account-private-key-file api.key --controllers '*,-node-lifecycle-controller'
  start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
  start kubelet --kubeconfig kubeconfig --config kubelet.yaml --root-dir "$PWD/kubelet" --cert-dir "$PWD/pki" \
    --node-ip $address
  start coredns -conf Corefile
  retry kubectl wait --for condition=Ready node/node
  kubectl patch node node --patch '{ "spec": { "taints": [] } }' >logs/node.log
}

# Empty volumes that belong to root, as a cloud's disks do. None is used twice.
describe_volumes() {
  cat <<END
---
{ apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
  volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true,
  metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } } }
END
  for n in $(seq 80); do
    mkdir -p "volumes/$n/lost+found"
    cat <<END
---
{ apiVersion: v1, kind: PersistentVolume, metadata: { name: volume-$n }, spec: { storageClassName: local,
  capacity: { storage: 16Gi }, accessModes: [ReadWriteOnce], local: { path: $PWD/volumes/$n }, nodeAffinity: {
  required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } } } }
END
  done
}

if [[ ${1:-} != inside ]]; then
  trap remove_cgroups EXIT
  create_cgroups
  (
    for name in $hierarchies; do echo $BASHPID >"cgroups/$name/cgroup.procs"; done
    echo $BASHPID >unshare.pid
    exec unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$0" inside
  )
  exit
fi

# This is the first process of the namespaces. When it exits, the kernel ends all others and discards the mounts.
export KUBECONFIG=$PWD/kubeconfig HOME=$PWD
mkdir logs
(
  trap 'echo failed' ERR
  set -E
  isolate
  configure
  start_programs
  describe_volumes | kubectl create --validate=false --filename - >logs/volumes.log
  echo ready
) &
cat >/dev/null
