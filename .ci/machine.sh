# shellcheck shell=bash
# Sourced by .ci/run and .ci/full: installs Node and the Debian packages that the tests need, and builds the checkout.
source .ci/node.sh

python_with_grpc() {
  local candidate
  for candidate in python3 /usr/bin/python3; do
    if "$candidate" -c 'import grpc, google.protobuf' >/dev/null 2>&1; then
      echo "$candidate"
      return 0
    fi
  done
  return 1
}

as_root() {
  if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

# Debian has neither a Kubernetes server nor Helm, so they come from conda-forge.
install_kubernetes() {
  local prefix="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/kubernetes-1.34"
  [ -x "$prefix/bin/kubelet" ] ||
    micromamba create -q -y -p "$prefix" -c conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd coredns rclone traefik >&2
  # The stage puts this first, because a machine may have another version of kubectl or Helm.
  export KUBERNETES_BIN="$prefix/bin"
  export PATH="$PATH:$KUBERNETES_BIN"
  [ -d /proc/sys/net/bridge ] || as_root modprobe br_netfilter
}

# The test of the release workflow needs these, which Debian lacks too.
install_release_tools() {
  local prefix="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/release"
  export PATH="$PATH:$prefix/bin"
  command -v actionlint >/dev/null && command -v helm >/dev/null && return
  micromamba create -q -y -p "$prefix" -c conda-forge actionlint kubernetes-helm shellcheck >&2
}

prepare_machine() {
  # This comes before the build, which installs the npm packages again if they are for another version of Node.
  use_node "$(cat .node-version)" || exit
  echo "Node $(node --version)"

  local missing=()
  python_with_grpc >/dev/null || missing+=(python3 python3-grpcio)
  command -v protoc >/dev/null || missing+=(protobuf-compiler)
  command -v grpc_python_plugin >/dev/null || missing+=(protobuf-compiler-grpc)
  command -v jq >/dev/null || missing+=(jq)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev)
  command -v mkfs.ext4 >/dev/null || missing+=(e2fsprogs)
  command -v fsfreeze >/dev/null || missing+=(util-linux)
  command -v ip >/dev/null || missing+=(iproute2)
  command -v chromium >/dev/null || missing+=(chromium fonts-dejavu-core)
  command -v nginx >/dev/null || [ -x /usr/sbin/nginx ] || missing+=(nginx)
  command -v nft >/dev/null || missing+=(nftables)
  command -v promtool >/dev/null || missing+=(prometheus)
  compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || missing+=(libfaketime)
  # Only the full tier builds the container image, boots machines and Kubernetes, and runs PostgreSQL.
  if [ "${0##*/}" = full ]; then
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || missing+=(postgresql)
    command -v buildah >/dev/null || missing+=(buildah)
    command -v debootstrap >/dev/null || missing+=(debootstrap)
    command -v systemd-nspawn >/dev/null || missing+=(systemd-container)
    command -v containerd >/dev/null || missing+=(containerd runc)
    command -v iptables >/dev/null || missing+=(iptables)
    command -v catatonit >/dev/null || missing+=(catatonit)
    command -v curl >/dev/null || missing+=(curl)
    [ -x /usr/lib/cni/bridge ] || missing+=(containernetworking-plugins)
    [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || missing+=(debian-archive-keyring)
  fi
  if [ "${#missing[@]}" -gt 0 ]; then
    echo "installing ${missing[*]}" >&2
    as_root apt-get update -qq && as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >&2
  fi

  if [ "${0##*/}" = full ]; then install_kubernetes; fi

  if [ "${0##*/}" = full ]; then install_release_tools; fi

  # Everything is installed now, so a test that skips itself points to a broken machine.
  export HOLDFAST_NO_SKIP="${HOLDFAST_NO_SKIP:-1}"
  HOLDFAST_PYTHON="$(python_with_grpc || true)"
  export HOLDFAST_PYTHON

  # With this variable, the npm scripts of the stages do not build again.
  npm run -s build || exit
  CI_BUILT_CHECKOUT=$(pwd -P)
  export CI_BUILT_CHECKOUT
}
