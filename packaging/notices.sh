#!/usr/bin/env bash
# notices.sh: prints the licences of all that the programs and images contain: our code, the crates, Rust's standard library, glibc and the
# certificates of public authorities. The texts are those of this machine, so it has to be the one that builds.
#
# A text that the machine lacks is a warning, and with REQUIRE_ALL=1 an error.
set -euo pipefail
shopt -s nullglob
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/common.sh

heading() { printf '\n\n======== %s\n\n' "$*"; }

missing() {
  [[ ${REQUIRE_ALL:-} != 1 ]] || die "this machine has no licence text of $1"
  echo "notices.sh: this machine has no licence text of $1; add it before you pass the result on" >&2
}

# first_text WHAT FILE...: prints the first file that exists. Each distribution has its own place.
first_text() {
  local file
  for file in "${@:2}"; do
    if [[ -f $file ]]; then
      cat "$file"
      return
    fi
  done
  missing "$1"
}

# Prints NAME|VERSION|LICENCE|REPOSITORY of each crate that is linked in. The programs for amd64 have all that the others have.
list_crates() {
  cargo tree --quiet --locked --package announcer --package cloud-provider --package kubectl-vip --target x86_64-unknown-linux-gnu \
    --edges normal,no-proc-macro --color never --prefix none --format '{p}|{l}|{r}' |
    grep -vF -e ' (/' -e ' (*)' | # our own packages, and repetitions
    sed -n 's/ v/|/p' | sort -u
}

# Prints the files whose names it reads. Most crates have the same text of the Apache licence, which is printed once.
print_distinct_texts() {
  awk '{
    text = ""
    while ((getline line < $0) > 0) text = text line "\n"
    close($0)
    name = $0
    sub(/.*\/registry\/src\/[^\/]*\//, "", name)
    print "\n-------- " name "\n"
    if (text in first) {
      print "The same as " first[text] "."
    } else {
      first[text] = name
      printf "%s", text
    }
  }'
}

crates() {
  local list name version licence repository found texts folders=()
  list=$(list_crates)
  while IFS='|' read -r name version licence repository; do
    echo "$name $version: $licence $repository"
    found=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-$version")
    if ((${#found[@]} == 0)); then
      missing "$name"
      continue
    fi
    folders+=("${found[0]}")
    texts=("${found[0]}"/{LICEN,licen,COPYING}*)
    [[ ${#texts[@]} != 0 || $licence == *Apache-2.0* ]] || missing "$name"
  done <<<"$list"
  printf '\nA crate without a text below is used under the Apache License 2.0 above.\n'
  ((${#folders[@]} > 0)) || return 0
  find "${folders[@]}" -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'copyright*' -o -iname 'notice*' \) ! -name '*.rs' |
    sort | print_distinct_texts
}

html_to_text() {
  sed -E -e 's/<[^>]*>//g; s/^ +//' \
    -e "s/&(#34|quot);/\"/g; s/&#(39|x27);/'/g; s/&(#60|lt);/</g; s/&(#62|gt);/>/g; s/&(#38|amp);/\\&/g" | cat --squeeze-blank
}

echo "Licences of kube-vip and kube-vip-cloud-provider $VERSION, and of what they contain"

heading "kube-vip: Apache-2.0"
cat LICENSE

heading "Rust crates"
crates

heading "The standard library of $(rustc --version): MIT OR Apache-2.0"
first_text "Rust's standard library" "$(rustc --print sysroot)"/share/{doc,licenses}/rust*/COPYRIGHT-library.html \
  /usr/share/doc/libstd-rust*/copyright | html_to_text

heading "The GNU C Library, $(getconf GNU_LIBC_VERSION): LGPL-2.1-or-later"
# shellcheck source=/dev/null
cat <<TEXT
It is linked statically. Its source is the package glibc of $(. /etc/os-release && echo "$PRETTY_NAME").
To link the programs with another version of it, run "make static" in the source of kube-vip $VERSION.

TEXT
first_text glibc /usr/share/doc/libc6/copyright /usr/share/licenses/glibc/LICENSES
first_text "the LGPL" /usr/share/common-licenses/LGPL-2.1 /usr/share/licenses/glibc/COPYING.L*

heading "Mozilla's certificates of public authorities, in the images only: MPL-2.0"
first_text "the certificates" /usr/share/doc/ca-certificates/copyright /usr/share/licenses/ca-certificates*/*
