# shellcheck shell=bash
# What the scripts in this folder have in common (sourced, never run).

# share_ssh_connections: changes SSH, the command that reaches a node, so that all commands for a node use one login.
# `ufw limit ssh` rejects the sixth within 30 s. The caller runs close_ssh_connections at its end.
share_ssh_connections() {
  export SSH=${SSH:-ssh -o ConnectTimeout=10}
  local program=${SSH%% *}
  [[ ${program##*/} == ssh && $SSH != *ControlPath* ]] || return 0
  # Not in TMPDIR, which on a Mac is too long for the name of a socket.
  SSH_SOCKETS=$(mktemp -d /tmp/kube-vip-ssh.XXXXXX)
  SSH+=" -o ControlMaster=auto -o ControlPath=$SSH_SOCKETS/%C -o ControlPersist=30"
}
SSH_SOCKETS=''

close_ssh_connections() {
  local socket
  [[ -n $SSH_SOCKETS ]] || return 0
  for socket in "$SSH_SOCKETS"/*; do
    [[ ! -S $socket ]] || "${SSH%% *}" -S "$socket" -O exit node 2>/dev/null || true
  done
  rm -rf "$SSH_SOCKETS"
}

# ignore_kuberc: the defaults of a kuberc can make `kubectl delete` do nothing, and end with 0.
# That file may also forbid the login plugin of the kubeconfig, so one request is made with it first.
ignore_kuberc() {
  kubectl version --client=false --request-timeout=20s >/dev/null || return
  export KUBERC=off
}
