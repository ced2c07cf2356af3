# shellcheck shell=bash
# Container images of single programs, in the docker-archive format, with tar alone (sourced by bed.sh).

make_images() {
  local program busybox
  busybox=$(type -P busybox)
  for program in kube-apiserver kube-controller-manager kube-scheduler; do
    make_image "$program" "registry.k8s.io/$program:v$KUBERNETES" "$BED_BIN/$program" "/usr/local/bin/$program"
  done
  make_image etcd "registry.k8s.io/etcd:$(etcd_tag)" "$BED_BIN/etcd" /usr/local/bin/etcd
  # It only holds the namespaces of a pod, until containerd kills it.
  make_image pause registry.k8s.io/pause:bed "$busybox" /bin/sleep infinity
  make_image busybox docker.io/library/busybox:bed "$busybox" /bin/busybox
}

# make_image NAME TAG BINARY PATH [ARGUMENT...]: $BED_IMG/NAME.tar with BINARY at PATH as its entrypoint.
make_image() {
  local work=$BED_IMG/.$1
  rm -rf "$work"
  mkdir -p "$work/root${4%/*}" "$work/root/tmp"
  chmod 1777 "$work/root/tmp"
  cp "$3" "$work/root$4"
  is_static "$3" || copy_libraries "$3" "$work/root"
  [[ $1 != busybox ]] || link_applets "$work/root/bin"
  pack_image "$1" "$2" "${@:4}"
}

# pack_image NAME TAG ENTRYPOINT...: $BED_IMG/NAME.tar of the files in $BED_IMG/.NAME/root, which is removed.
pack_image() {
  local out=$BED_IMG/$1.tar work=$BED_IMG/.$1
  mkdir "$work/image"
  plain_tar "$work/root" "$work/image/layer.tar"
  describe_image "$work/image" "${@:2}"
  plain_tar "$work/image" "$work/$1.tar"
  mv "$work/$1.tar" "$out"
  rm -rf "$work"
}

# copy_libraries BINARY ROOT: with those of the shell, because ldd does not name the loader of a program that needs nothing else.
copy_libraries() {
  local library
  for library in $(ldd "$1" /bin/sh | grep -o '/[^ :]*\.so[^ ]*' | sort -u); do install -D "$library" "$2$library"; done
}

# plain_tar FOLDER TAR: the same bytes for the same content, whoever makes it and when.
plain_tar() { tar -C "$1" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -cf "$2" .; }

# describe_image FOLDER TAG ENTRYPOINT...
describe_image() {
  local folder=$1 layer config platform entrypoint
  platform=$(platform_of "$BED_BIN/kubelet" | cut -d / -f 2)
  printf -v entrypoint '"%s",' "${@:3}"
  layer=$(sha256sum "$folder/layer.tar" | cut -d ' ' -f 1)
  {
    printf '{"architecture":"%s","os":"linux",' "$platform"
    printf '"config":{"Env":["PATH=/usr/local/bin:/bin"],"Entrypoint":[%s]},' "${entrypoint%,}"
    printf '"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' "$layer"
  } >"$folder/config.json"
  config=$(sha256sum "$folder/config.json" | cut -d ' ' -f 1)
  mv "$folder/config.json" "$folder/$config.json"
  printf '[{"Config":"%s.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$config" "$2" >"$folder/manifest.json"
}

link_applets() {
  local applet
  for applet in $("$1/busybox" --list); do
    [[ -e $1/$applet ]] || ln -s busybox "$1/$applet"
  done
}
