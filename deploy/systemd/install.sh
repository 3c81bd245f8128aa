#!/bin/bash
# Installs and starts a node and a runner on this machine. See docs/guides/production.md.
#
# Run it as root, in a folder that has node-db, host-runner, host-APP, host-saver, secrets.key and backup.key. When run
# again, it replaces the certificates and the units, keeps the settings, those two keys and the versions in use, and
# restarts nothing.
set -euo pipefail
umask 022

fail() {
  echo "$1" >&2
  exit 2
}

[ $# -eq 2 ] || fail "usage: $0 APP ADDRESS,ADDRESS,ADDRESS"
app=$1
machines=$2
templates=$(dirname "$0")
installation=$(realpath "$templates/../../../../..")

[[ $machines =~ ^[0-9.]+(,[0-9.]+)*$ ]] || fail "expected IPv4 addresses with commas between them, got $machines"
address=$(grep -Fx -m 1 -f <(hostname -I | tr ' ' '\n') <<<"${machines//,/$'\n'}") ||
  fail "this machine has none of the addresses $machines; list it with one of these: $(hostname -I)"
for file in node-db/tls.key host-runner/tls.key "host-$app/tls.key" host-saver/tls.key secrets.key backup.key; do
  [ -f "$file" ] || fail "$PWD/$file is missing; copy it from the folder of your certificates"
done
settings=/etc/holdfast-runner/runner.env
[ ! -e $settings ] || grep -qE "^APP_FLAGS=.*--apps[ =]([^ ]*,)?$app([, ]|$)" $settings ||
  fail "this runner does not run $app; add it to --apps and --http in $settings, run this again, and restart holdfast-runner"
path=$(PATH=/usr/local/bin:/usr/bin command -v node) && [[ ! $(realpath "$path") =~ ^/(home|root)/ ]] ||
  fail "services cannot run node from a home folder or a custom PATH; install it under /usr or /usr/local"
[ "$(dirname "$installation")" = "$(realpath -m /opt/holdfast)" ] ||
  fail "this script is in $installation; install the packages with --global --prefix /opt/holdfast/VERSION, and run that copy"

# Running processes load files from their version's folder, so an upgrade leaves that alone, and moves these links. The
# nodes of all machines are upgraded before any runner, so each has its own link.
for service in node runner; do
  [ -e /opt/holdfast/$service ] || ln -sfn "$(basename "$installation")" /opt/holdfast/$service
done
ln -sfn /opt/holdfast/node/bin/holdfast /usr/local/bin/holdfast

# Apps run as the runner's user, who must not be able to read the node's data and certificate.
for user in holdfast holdfast-runner; do
  id $user &>/dev/null || useradd --system --user-group --shell /usr/sbin/nologin $user
done
install -D -m 640 -g holdfast -t /etc/holdfast/certs node-db/*
install -D -m 640 -g holdfast -t /etc/holdfast/saver host-saver/*
install -D -m 640 -g holdfast-runner -t /etc/holdfast-runner host-runner/*
install -D -m 640 -g holdfast-runner -t "/etc/holdfast-runner/apps/$app" "host-$app"/*

if [ ! -e /etc/holdfast-runner/secrets.key ]; then
  install -m 640 -g holdfast-runner secrets.key /etc/holdfast-runner
fi
if [ ! -e /etc/holdfast/backup.key ]; then
  install -m 640 -g holdfast backup.key /etc/holdfast
fi
if [ ! -e /etc/holdfast/backup.env ]; then
  install -m 600 /dev/null /etc/holdfast/backup.env
  printf '%s\n' "HOLDFAST_ENDPOINTS=${machines//,/:7400,}:7400" HOLDFAST_CERTS=/etc/holdfast/saver >/etc/holdfast/backup.env
fi
if [ ! -e /etc/holdfast/holdfast.yaml ]; then
  sed -e "s/: 10.0.0.1:/: $address:/" -e "s/^join: .*/join: [${machines//,/:7500, }:7500]/" \
    "$templates/holdfast.yaml" >/etc/holdfast/holdfast.yaml
fi
if [ ! -e $settings ]; then
  sed -e "s/^ADDRESS=.*/ADDRESS=$address/" -e "s/ENDPOINTS=.*/ENDPOINTS=${machines//,/:7400,}:7400/" -e "s/shop/$app/g" \
    "$templates/runner.env" >$settings
fi

install -m 644 -t /etc/systemd/system "$templates"/*.service "$templates"/*.timer
systemctl enable --now holdfast holdfast-runner

# systemd does not wait for the node, and `holdfast init` needs all of them.
for _ in {1..30}; do
  timeout 1 bash -c ": <>/dev/tcp/$address/7400" 2>/dev/null && exit
  sleep 1
done
fail "the node does not listen on $address:7400; see journalctl --unit holdfast"
