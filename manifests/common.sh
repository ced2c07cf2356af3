# shellcheck shell=bash
# What the scripts in this folder have in common (sourced, never run).

# share_ssh_connections: lets all calls of on_node for a node use one login, also in the scripts that this one starts.
# `ufw limit ssh` rejects the sixth login within 30 s. The caller runs close_ssh_connections at its end.
share_ssh_connections() {
  export SSH=${SSH:-ssh}
  if ! is_ssh || [[ -n ${KUBE_VIP_SSH_SOCKETS:-} ]]; then return 0; fi
  # Not in TMPDIR, which on a Mac is too long for the name of a socket.
  OWN_SOCKETS=$(mktemp -d /tmp/kube-vip-ssh.XXXXXX)
  export KUBE_VIP_SSH_SOCKETS=$OWN_SOCKETS
}
OWN_SOCKETS=''

close_ssh_connections() {
  local socket
  [[ -n $OWN_SOCKETS ]] || return 0
  for socket in "$OWN_SOCKETS"/*; do
    [[ ! -S $socket ]] || "${SSH%% *}" -S "$socket" -O exit node 2>/dev/null || true
  done
  rm -rf "$OWN_SOCKETS"
}

# SSH may be any command that reaches a node, such as "docker exec -i".
is_ssh() {
  local program=${SSH%% *}
  [[ ${program##*/} == ssh ]]
}

# has_turned_sharing_off NODE: whether the user has set "ControlPath none" or "ControlMaster no" for it. `ssh -G` prints both like its
# defaults. ssh keeps the first value that it reads, so it is asked with a copy of the user's file that ends with other defaults.
has_turned_sharing_off() {
  local command own copy settings
  read -ra command <<<"$SSH"
  own=$("${command[@]}" -G -v "$1" </dev/null 2>&1 | tr -d '\r' | sed -n 's/^debug1: Reading configuration data //p' | head -n 1) || true
  copy=$(mktemp "$KUBE_VIP_SSH_SOCKETS/config.XXXXXX")
  if [[ -f $own ]]; then cat "$own" >"$copy"; fi
  printf '\nHost *\nControlMaster auto\nControlPath /default\n' >>"$copy"
  settings=$("${command[@]}" -F "$copy" -G "$1" </dev/null 2>/dev/null) || return 1
  grep -q '^controlmaster false' <<<"$settings" || ! grep -q '^controlpath ' <<<"$settings"
}

# on_node NODE WORD...: runs a command there.
# Options on the command line would override the user's ssh configuration, so each is added only where that has none for this node.
# A login that needs a second factor, for example, is only usable through the user's own ControlPath.
on_node() {
  local command settings
  read -ra command <<<"$SSH"
  if is_ssh; then
    settings=$("${command[@]}" -G "$1" </dev/null 2>/dev/null) || true
    if ! grep -q '^connecttimeout [0-9]' <<<"$settings"; then command+=(-o ConnectTimeout=10); fi
    if ! grep -q '^controlpath ' <<<"$settings" && ! has_turned_sharing_off "$1"; then
      command+=(-o ControlMaster=auto -o "ControlPath=$KUBE_VIP_SSH_SOCKETS/%C" -o ControlPersist=30)
    fi
  fi
  "${command[@]}" "$@"
}

# ignore_kuberc: the defaults of a kuberc can make `kubectl delete` do nothing, and end with 0.
# That file may also forbid the login plugin of the kubeconfig, so one request is made with it first.
ignore_kuberc() {
  kubectl version --client=false --request-timeout=20s >/dev/null || return
  export KUBERC=off
}
