# shellcheck shell=bash
# Programs out of packages of conda-forge and Debian. They are unpacked into a folder; nothing is installed (sourced, never run).

# conda_client: prints the first one on the PATH; fails if there is none.
conda_client() { type -P micromamba || type -P mamba || type -P conda; }

# from_conda FOLDER 'PACKAGE=VERSION...' PROGRAM...: moves these programs of the packages into FOLDER. Fails, and says why, if they cannot
# be had.
from_conda() {
  local folder=$1 client work packages program status=0
  read -ra packages <<<"$2"
  shift 2
  client=$(conda_client) || return 1
  work=$(mktemp -d "$folder/.conda.XXXXXX")
  if "$client" create --quiet --yes --prefix "$work/env" --override-channels --channel conda-forge "${packages[@]}" >"$work/log" 2>&1; then
    for program in "$@"; do mv "$work/env/bin/$program" "$folder/" || status=1; done
  else
    say "${client##*/} cannot get ${packages[*]}: $(tail -n 3 "$work/log")"
    status=1
  fi
  rm -rf "$work"
  return "$status"
}

# from_debian FOLDER 'PACKAGE...' PROGRAM...: the same with the versions that this machine's apt offers.
from_debian() {
  local folder=$1 work packages package program status=0
  read -ra packages <<<"$2"
  shift 2
  type -P apt-get >/dev/null || return 1
  work=$(mktemp -d "$folder/.debian.XXXXXX")
  if download_debs "$work" "${packages[@]}" >"$work/log" 2>&1; then
    for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$work/root"; done
    for program in "$@"; do mv "$work/root/usr/bin/$program" "$folder/" || status=1; done
  else
    say "apt-get cannot get ${packages[*]}: $(tail -n 3 "$work/log")"
    status=1
  fi
  rm -rf "$work"
  return "$status"
}

# download_debs FOLDER PACKAGE...: a fresh machine has no lists of packages, and an old list names files that are gone.
download_debs() (
  cd "$1" || return
  shift
  apt-get download --quiet "$@" || { apt-get update --quiet && apt-get download --quiet "$@"; }
)
