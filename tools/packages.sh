# shellcheck shell=bash
# Programs out of packages of conda-forge and Debian (sourced after packaging/common.sh, never run).

# What is unpacked fits the libraries of one release of one distribution.
# shellcheck source=/dev/null
UNPACKED=$TOOLS/$(. /etc/os-release 2>/dev/null || true; echo "${ID:-linux}-${VERSION_ID:-rolling}")
APT_LISTS=$UNPACKED/apt

# conda_client: prints the first one on the PATH; fails if there is none.
conda_client() { type -P micromamba || type -P mamba || type -P conda; }

# from_conda FOLDER 'PACKAGE=VERSION...' PROGRAM...: unpacks these programs of the packages into FOLDER. Fails, and says why, if they cannot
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

# own_apt PROGRAM ARGUMENT...: apt-get or apt-cache with the sources of this machine, and with lists in the cache, which need no root.
own_apt() {
  [[ -e $APT_LISTS/updated ]] || update_own_apt || return
  "$1" --config-file "$APT_LISTS/apt.conf" "${@:2}"
}

update_own_apt() (
  mkdir -p "$APT_LISTS/lists/partial" "$APT_LISTS/archives/partial"
  exec 9>"$APT_LISTS/update.lock"
  flock 9
  # The machine's hooks would write to /var, and apt's own user cannot enter a home folder.
  cat >"$APT_LISTS/apt.conf.new" <<CONF
#clear APT::Update;
Dir::State::lists "$APT_LISTS/lists";
Dir::Cache "$APT_LISTS";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Cache::srcpkgcache "srcpkgcache.bin";
Dir::Log::Planner "/dev/null";
APT::Sandbox::User "root";
Acquire::Languages "none";
CONF
  mv "$APT_LISTS/apt.conf.new" "$APT_LISTS/apt.conf"
  # One source that does not answer is no reason to do without the others.
  apt-get --config-file "$APT_LISTS/apt.conf" -qq update >&2 || true
  compgen -G "$APT_LISTS/lists/*_Packages*" >/dev/null && touch "$APT_LISTS/updated"
)

# with_current_lists COMMAND...: once more after an update if it fails, because an old list names files that are gone.
with_current_lists() { "$@" || { update_own_apt && "$@"; }; }

# debian_mirror: prints DEBIAN_MIRROR, or else the mirror of this machine's apt.
debian_mirror() {
  local mirror
  # shellcheck disable=SC2016 # for apt
  mirror=${DEBIAN_MIRROR:-$(own_apt apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sort -u | sed -n 1p)}
  [[ -n $mirror ]] || die "apt knows no mirror of Debian; name one in DEBIAN_MIRROR"
  echo "$mirror"
}

# is_offered PACKAGE
is_offered() { own_apt apt-cache pkgnames "$1" | grep -xF "$1" >/dev/null; }

# download_debs FOLDER PACKAGE...
download_debs() (
  cd "$1" && with_current_lists own_apt apt-get -qq download "${@:2}"
)

as_root() { if ((EUID == 0)); then "$@"; else sudo "$@"; fi; }

# install_debs PACKAGE...: installs them on this machine, unless apt would remove another package for that.
install_debs() {
  local apt=(as_root env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq) # needrestart would restart services
  say "installing with apt-get: $*"
  "${apt[@]}" update >/dev/null </dev/null || true
  "${apt[@]}" install --yes --no-remove --no-upgrade --no-install-recommends "$@" >/dev/null </dev/null || die "cannot install $*"
}

# open_foreign_apt FOLDER ARCHITECTURE...: reads the sources of this machine for these architectures, into lists of its own in FOLDER.
# FOREIGN_SOURCES may have options for other sources.
open_foreign_apt() {
  local architecture
  FOREIGN_APT=(-o "Dir::State=$1" -o "Dir::State::status=$1/status" -o "Dir::Cache=$1" -o APT::Sandbox::User=root "${FOREIGN_SOURCES[@]}")
  mkdir -p "$1/lists/partial"
  touch "$1/status"
  for architecture in "${@:2}"; do FOREIGN_APT+=(-o "APT::Architectures::=$architecture"); done
  foreign_apt apt-get -qq update
}

# foreign_apt PROGRAM ARGUMENT...: apt-get or apt-cache with those lists.
foreign_apt() { "$1" "${FOREIGN_APT[@]}" "${@:2}"; }

# unpack_foreign FOLDER PACKAGE[:ARCHITECTURE]...
unpack_foreign() (
  cd "$1" || return
  foreign_apt apt-get -qq download "${@:2}" || return
  for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package" || return; done
)
