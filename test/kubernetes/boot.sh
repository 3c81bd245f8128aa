#!/usr/bin/env bash
# boot.sh FOLDER: runs a new Kubernetes with the images in FOLDER/images, until standard input ends. It needs root.
#
# The cluster has its own network, mount, PID, IPC, UTS and cgroup namespaces. Its etcd and kubelet need no login, so it
# must never get a link to another network. FOLDER/cluster has its state, its logs and its kubeconfig.
set -euo pipefail
FOLDER=$(realpath "${1:?usage: boot.sh FOLDER}")
STATE=$FOLDER/cluster
ADDRESS=10.244.0.1
CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then CGROUP_VERSION=2; else CGROUP_VERSION=1; fi

# Creates the cgroups below which the kubelet makes its own, and lists them in `groups`.
create_cgroups() {
  local controller group file
  if [ "$CGROUP_VERSION" = 2 ]; then
    # Only the root may have both processes and children with limits.
    mkdir "/sys/fs/cgroup/kubernetes-$$"
    groups+=("/sys/fs/cgroup/kubernetes-$$")
    return
  fi
  for controller in "${CONTROLLERS[@]}"; do
    # They are below those of the caller, whose limits therefore still apply.
    group=/sys/fs/cgroup/$controller$(sed -nE "s/^[0-9]+:(name=)?$controller://p" /proc/self/cgroup)/kubernetes-$$
    mkdir "$group"
    groups+=("$group")
    if [ "$controller" = cpuset ]; then
      for file in cpus mems; do cat "$group/../cpuset.$file" >"$group/cpuset.$file"; done
    fi
    # By default, the whole cluster would get as much of a busy machine as one thread outside it.
    if [ "$controller" = cpu ]; then echo 4096 >"$group/cpu.shares"; fi
  done
}

clean_up() {
  local group
  rm -f "$STATE/pid"
  for group in "${groups[@]}"; do
    for _ in {1..50}; do
      if find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; then break; fi
      sleep 0.2
    done
  done
}

# Runs this script again, as PID 1 of the new namespaces. When that ends, the kernel ends all other processes in them.
enter_namespaces() {
  groups=()
  trap clean_up EXIT
  create_cgroups
  rm -rf "$STATE"
  mkdir -p "$STATE"/{lib,log,cni,sysctl}
  # Only PID 1 joins the cgroups, so that none of their processes is hidden from it.
  # shellcheck disable=SC2016
  local join='for group; do echo $$ >"$group/cgroup.procs"; done; exec unshare --cgroup bash "$SCRIPT" "$FOLDER"'
  unshare --net --mount --pid --ipc --uts --fork --kill-child --mount-proc \
    env -i HOME="$STATE" PATH="$PATH:/usr/sbin" SEALED=1 SCRIPT="$0" FOLDER="$FOLDER" sh -ec "$join" sh "${groups[@]}" <&0 &
  trap 'kill -KILL $!' TERM INT HUP
  echo $! >"$STATE/pid"
  wait $!
}

# Nothing in here can change the kernel's global settings. The kubelet finds the six that it wants in plain files.
protect_kernel_settings() {
  local setting
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"sysctl/${setting//\//.}"
    mount --bind "sysctl/${setting//\//.}" "/proc/sys/${setting%=*}"
  done
}

mount_cgroups() {
  local controller controllers
  umount -R /sys/fs/cgroup
  mount -t sysfs -o ro sysfs /sys
  if [ "$CGROUP_VERSION" = 2 ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir /sys/fs/cgroup/init
    echo $$ >/sys/fs/cgroup/init/cgroup.procs
    read -ra controllers </sys/fs/cgroup/cgroup.controllers
    echo "${controllers[@]/#/+}" >/sys/fs/cgroup/cgroup.subtree_control
    return
  fi
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controller in "${CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "${controller/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$controller"
  done
}

mount_folders() {
  mount -t tmpfs tmpfs /run
  mount --bind lib /var/lib
  mount --bind log /var/log
  printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' $ADDRESS >resolv.conf
  # With systemd-resolved, this is a link into /run.
  mkdir -p "$(dirname "$(readlink -m /etc/resolv.conf)")"
  [ -e /etc/resolv.conf ] || touch /etc/resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  # `unshare` has already cut these mounts off from their originals.
  mount --make-rshared /
}

create_network() {
  hostname machine
  ip link set lo up
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $ADDRESS/24 dev cni0
  ip link set cni0 up
  ip route add 10.96.0.0/24 dev cni0
  sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1

  # A visitor at 192.0.2.2, who reaches the machine at 192.0.2.1.
  ip netns add visitor
  ip link add public type veth peer name eth0 netns visitor
  ip address add 192.0.2.1/24 dev public
  ip link set public up
  ip -n visitor address add 192.0.2.2/24 dev eth0
  ip -n visitor link set eth0 up
}

write_configuration() {
  local token
  cat >cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true # asks for no protection from the OOM killer
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$STATE/cni" }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
clusterDNS: [$ADDRESS]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/volume-plugins
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
END
  # As with kubeadm, answers are cached for 30 seconds, so the name of a restarted pod keeps its old address for that long.
  cat >Corefile <<END
cluster.local {
  kubernetes cluster.local {
    kubeconfig $STATE/kubeconfig
    pods insecure
    ttl 30
  }
  cache 30
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out accounts.key 2048 2>/dev/null
  cat >kubeconfig <<END
{ "apiVersion": "v1", "kind": "Config", "current-context": "test",
  "clusters": [{ "name": "test", "cluster": { "server": "https://$ADDRESS:6443", "certificate-authority": "$STATE/api/apiserver.crt" } }],
  "users": [{ "name": "admin", "user": { "token": "$token" } }],
  "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "admin" } }] }
END
  chmod 600 kubeconfig
}

start() { "$@" >"log/$1.log" 2>&1 </dev/null & }

await() {
  for _ in {1..180}; do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 1
  done
  "$@"
}

start_kubernetes() {
  local image
  export KUBECONFIG=$STATE/kubeconfig
  start containerd --config containerd.toml
  start etcd --data-dir /run/etcd
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir api --advertise-address $ADDRESS --token-auth-file tokens.csv \
    --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --service-account-issuer test --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
  await ctr version
  for image in "$FOLDER"/images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
  await kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api/apiserver.crt \
    --service-account-private-key-file accounts.key --flex-volume-plugin-dir /var/lib/volume-plugins
  start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
  start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $ADDRESS
  start kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
  start coredns
  await kubectl wait node/machine --for condition=Ready --timeout 0
  await kubectl get serviceaccount default
}

create_volumes() {
  local number
  for number in {1..12}; do
    mkdir -p "/var/lib/volumes/$number"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  capacity: { storage: 20Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /var/lib/volumes/$number }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
END
  done | kubectl create -f - >/dev/null
}

# The kubelet deletes the logs of deleted pods.
keep_logs() {
  mkdir log/all-pods
  while sleep 2; do cp -aln log/pods/. log/all-pods 2>/dev/null || true; done
}

# In a container, the first run of this script may be PID 1 too.
if [ $$ != 1 ] || [ "${SEALED:-}" != 1 ]; then
  enter_namespaces
  exit
fi

cd "$STATE"
protect_kernel_settings
mount_cgroups
mount_folders
create_network
write_configuration
start_kubernetes
create_volumes
keep_logs &
echo "Kubernetes is ready after $SECONDS s"
cat >/dev/null
