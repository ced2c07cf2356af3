# shellcheck shell=bash
# Compiles Kubernetes, etcd and containerd from their Go modules, where packages are not to be had (sourced by bed.sh).
#
# Modules and compiled packages go where the user's Go keeps them anyway, so an interrupted build goes on where it was.

CONTAINERD_MODULE=2.4.2
GO_AT_LEAST=1.26 # what the go.mod of this containerd asks for

KUBERNETES_PACKAGES=("${KUBERNETES_PROGRAMS[@]/#/k8s.io/kubernetes/cmd/}" go.etcd.io/etcd/server/v3)
CONTAINERD_PACKAGES=("${CONTAINERD_PROGRAMS[@]/#/github.com/containerd/containerd/v2/cmd/}")

# Nobody debugs these programs, so they get no tables for debuggers; and a compiler collects no garbage before it has used a gigabyte.
GO_FLAGS=(-trimpath '-gcflags=all=-dwarf=false -d=gcstart=1000')
CONTAINERD_FLAGS=(-tags 'no_btrfs no_zfs no_devmapper')

go_version() { GOTOOLCHAIN=local go env GOVERSION 2>/dev/null || echo none; }

has_go() {
  local version
  version=$(go_version)
  [[ $version != none && $(printf '%s\n' "$GO_AT_LEAST" "${version#go}" | sort -V | head -n 1) == "$GO_AT_LEAST" ]]
}

# The compiler is the developer's choice (a package, a tarball): it is named, never installed.
need_go() {
  has_go ||
    die "Kubernetes $KUBERNETES needs micromamba, mamba or conda and a package of conda-forge, or Go $GO_AT_LEAST or later (found: $(go_version))"
}

# One `go build` for all programs of a module: what they share is compiled once, and they are linked side by side.
compile() {
  local new=$BED_BIN/.new
  local -x GOFLAGS='-mod=mod -buildvcs=false' GOTOOLCHAIN=local CGO_ENABLED=0
  rm -rf "$new"
  make_modules
  list_packages >"$BED_VERSIONS/src/.packages"
  mv "$BED_VERSIONS/src/.packages" "$BED_VERSIONS/src/packages"
  go -C "$BED_VERSIONS/src/kubernetes" build -v "${GO_FLAGS[@]}" -ldflags "$(kubernetes_ldflags)" -o "$new/" "${KUBERNETES_PACKAGES[@]}"
  go -C "$BED_VERSIONS/src/containerd" build -v "${GO_FLAGS[@]}" "${CONTAINERD_FLAGS[@]}" -ldflags '-s -w' -o "$new/" \
    "${CONTAINERD_PACKAGES[@]}"
  mv "$new/server" "$new/etcd"
  mv "$new"/* "$BED_BIN/"
  rmdir "$new"
}

# Two Go modules whose only purpose is to require the programs at their versions. etcd is the one that Kubernetes requires;
# containerd would lift libraries of Kubernetes to versions that it was not released with.
make_modules() {
  local src=$BED_VERSIONS/src
  mkdir -p "$src"/{kubernetes,containerd}
  printf 'module bed\n\ngo %s\n' "$GO_AT_LEAST" | tee "$src/kubernetes/go.mod" >"$src/containerd/go.mod"
  require_kubernetes "$src/kubernetes"
  go -C "$src/containerd" get "github.com/containerd/containerd/v2@v$CONTAINERD_MODULE"
}

# k8s.io/kubernetes names its libraries by relative paths, which do not exist in the module cache: each is replaced with
# its published version, which has the same number one level down.
require_kubernetes() {
  local go_mod
  go -C "$1" mod download "k8s.io/kubernetes@v$KUBERNETES" ||
    die "cannot download the Go module k8s.io/kubernetes v$KUBERNETES: check KUBERNETES_VERSION, or try again"
  go_mod=$(go -C "$1" list -m -f '{{.GoMod}}' "k8s.io/kubernetes@v$KUBERNETES")
  {
    printf '\nrequire k8s.io/kubernetes v%s\n\nreplace (\n' "$KUBERNETES"
    sed -n "s#^[[:space:]]*\(k8s\.io/[a-z-]*\) => \./staging.*#\t\1 => \1 v0.${KUBERNETES#1.}#p" "$go_mod"
    printf ')\n'
  } >>"$1/go.mod"
}

# list_packages: those that have to be compiled, each once. Their sources are downloaded by this.
list_packages() {
  local each='{{if .Stale}}{{.ImportPath}}{{with .Module}} {{.Version}}{{end}}{{end}}'
  {
    go -C "$BED_VERSIONS/src/kubernetes" list -deps "${GO_FLAGS[@]}" -f "$each" "${KUBERNETES_PACKAGES[@]}"
    go -C "$BED_VERSIONS/src/containerd" list -deps "${GO_FLAGS[@]}" "${CONTAINERD_FLAGS[@]}" -f "$each" "${CONTAINERD_PACKAGES[@]}"
  } | sort -u
}

# The version that kubelets report, and that kubeadm compares.
kubernetes_ldflags() {
  local at=k8s.io/component-base/version minor=${KUBERNETES#1.}
  echo "-s -w -X $at.gitVersion=v$KUBERNETES -X $at.gitMajor=1 -X $at.gitMinor=${minor%%.*}"
}
