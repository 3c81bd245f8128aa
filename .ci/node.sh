# shellcheck shell=bash
# Chooses the version of Node on which the CI scripts run.

# is_node_version PROGRAM VERSION
# VERSION is a whole version, such as 24.16.0, or a major version.
is_node_version() {
  [[ "$("$1" --version 2>/dev/null)." == "v$2".* ]]
}

# find_node VERSION
# Prints the path of that version of Node. If it is nowhere on the PATH, it is installed from conda-forge, once.
find_node() {
  local prefix="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/node-$1" candidate
  while read -r candidate; do
    if is_node_version "$candidate" "$1"; then
      echo "$candidate"
      return
    fi
  done < <(type -aP node; echo "$prefix/bin/node")

  if ! command -v micromamba >/dev/null; then
    echo "Node $1 is not on the PATH; put it there, or install micromamba, which gets it from conda-forge" >&2
    return 1
  fi
  echo "installing Node $1 in $prefix" >&2
  micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "nodejs=$1" >&2 || return
  echo "$prefix/bin/node"
}

# link_node VERSION FOLDER
# Links node, npm and npx into the folder. Their own folder does not belong on the PATH, because its other programs,
# such as conda's openssl, would shadow those of the system.
link_node() {
  local node program
  node=$(find_node "$1") || return
  mkdir -p "$2"
  for program in node npm npx; do
    ln -sf "${node%/*}/$program" "$2/$program" || return
  done
}

# use_node VERSION
# Makes `node`, `npm` and `npx` run that version from now on.
use_node() {
  local links="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/node-$1-links"
  if is_node_version node "$1"; then return; fi
  # If the links are further back on the PATH, they must not be found and pointed at themselves.
  is_node_version "$links/node" "$1" || link_node "$1" "$links" || return
  export PATH="$links:$PATH"
}
