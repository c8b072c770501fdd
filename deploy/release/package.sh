#!/usr/bin/env bash
# Packages binaries that are already built into the new folder OUT: archives, Debian packages, SBOMs,
# the test kit's wheels and npm package, and SHA256SUMS. Each package has the license notices of its
# binaries. NATIVE is a binary for this machine, which writes the man pages.
# The same inputs and Go version give the same bytes.
#
#   VERSION=v1.2.3 SOURCE_DATE_EPOCH=SECONDS deploy/release/package.sh OUT NATIVE SYSTEM/ARCH=BINARY...
#
# COMPRESSION_LEVEL=1 is several times as fast, for tests.
set -euo pipefail
export LC_ALL=C TZ=UTC COMPRESSION_LEVEL=${COMPRESSION_LEVEL:-6}
umask 022

[ $# -ge 3 ] || { echo "usage: package.sh OUT NATIVE SYSTEM/ARCH=BINARY..." >&2; exit 2; }
: "${VERSION:?is required}" "${SOURCE_DATE_EPOCH:?is required}"
out=$1 native=$2
shift 2
[ ! -e "$out" ] || { echo "$out already exists" >&2; exit 2; }

root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files npm=$work/npm/package
mkdir -p "$files" "$npm"

go -C "$root" build -buildvcs=false -trimpath -o "$work/pack" ./deploy/release/pack
pack() { "$work/pack" "$@"; }
tool() { go -C "$root" tool -modfile=deploy/release/tools.mod "$@"; }

# pip and npm need a semantic version, and the other files take any.
npm_version=${VERSION#v}
if ! python_version=$(pack python-version "$VERSION" 2>/dev/null); then
  npm_version=0.0.0-$(printf 'build-%s' "$VERSION" | tr -cs '0-9A-Za-z' - | sed 's/-$//')
  python_version=$(pack python-version "$npm_version")
  echo "warning: VERSION $VERSION does not look like v1.2.3 or v1.2.3-rc.1, so the test kit's packages get $npm_version" >&2
fi

# platform TARGET sets the target's names in Python and Node.js. The Linux binaries are static, so
# they suit both C libraries. Go needs macOS 12.
platform() {
  case $1 in
    linux/amd64) wheel_tags="manylinux2014_x86_64 musllinux_1_1_x86_64" node=linux-x64 ;;
    linux/arm64) wheel_tags="manylinux2014_aarch64 musllinux_1_1_aarch64" node=linux-arm64 ;;
    darwin/amd64) wheel_tags=macosx_12_0_x86_64 node=darwin-x64 ;;
    darwin/arm64) wheel_tags=macosx_12_0_arm64 node=darwin-arm64 ;;
    *) return 1 ;;
  esac
}

# deb FOLDER ARCH
deb() {
  sed -e "s|@VERSION@|$VERSION|" -e "s|@ARCH@|$2|" -e "s|@FOLDER@|$1|" -e "s|@DOC@|$work/extras/doc|" \
    -e "s|@LEVEL@|$COMPRESSION_LEVEL|" "$root/deploy/release/nfpm.yaml" >"$work/nfpm.yaml"
  tool nfpm package --config "$work/nfpm.yaml" --packager deb --target "$files/" >/dev/null
}

# sbom BINARY
sbom() {
  tool cyclonedx-gomod bin -json -std -noserial -short-purls -version "$VERSION" "$1" |
    pack sbom "$root/region/admin/console/static/vendor" "$1"
}

# wheel FOLDER, which has the binary and its licenses. It does not use the backend that
# pyproject.toml names, because a release must not need Python.
wheel() {
  local folder=$work/wheel source=$root/deploy/release name=roundtabletest-$python_version tags
  local info=$folder/$name.dist-info
  read -ra tags <<<"$wheel_tags"
  mkdir -p "$folder/roundtabletest/bin" "$info/licenses"
  cp "$root"/deploy/python/roundtabletest/{*.py,py.typed} "$folder/roundtabletest"
  cp "$1/roundtable" "$folder/roundtabletest/bin"
  cp "$1"/{LICENSE,THIRD_PARTY_NOTICES} "$info/licenses"
  cp "$source/dist-info/entry_points.txt" "$info"
  sed "s|@VERSION@|$python_version|" "$source/dist-info/METADATA" >"$info/METADATA"
  printf 'Wheel-Version: 1.0\nGenerator: roundtable\nRoot-Is-Purelib: false\n' >"$info/WHEEL"
  printf 'Tag: py3-none-%s\n' "${tags[@]}" >>"$info/WHEEL"
  pack wheel "$folder" "$files/$name-py3-none-${wheel_tags// /.}.whl"
  rm -r "$folder"
}

"$root/deploy/release/extras.sh" "$native" "$work/extras"
pack touch "$work/extras" # nfpm takes the times of a tree from the disk

for argument in "$@"; do
  target=${argument%%=*} binary=${argument#*=}
  name=roundtable-$VERSION-${target/\//-}
  folder=$work/$name
  echo "packaging $name"
  mkdir "$folder"
  install -m 755 "$binary" "$folder/roundtable"
  cp -R "$work"/extras/{man,completions,roundtable.service,doc/.} "$folder"
  "$root/deploy/release/licenses.sh" "$folder" "$binary"
  pack tar "$folder" "$files/$name.tar.gz"
  sbom "$folder/roundtable" >"$files/$name.cdx.json"
  [ "${target%/*}" != linux ] || deb "$folder" "${target#*/}"
  if platform "$target"; then
    wheel "$folder"
    mkdir -p "$npm/bin/$node"
    mv "$folder/roundtable" "$npm/bin/$node"
  else
    echo "the test kit's packages do not support $target"
  fi
done

# One npm package holds all binaries, so that a project's lock file works on every platform.
cp "$root"/deploy/npm/{index.js,types.d.ts} "$npm"
"$root/deploy/release/licenses.sh" "$npm" "${@#*=}"
sed "s|\"version\": \"[^\"]*\"|\"version\": \"$npm_version\"|" "$root/deploy/npm/package.json" >"$npm/package.json"
pack tar "$npm" "$files/roundtabletest-$npm_version.tgz"

(cd "$files" && if command -v sha256sum >/dev/null; then sha256sum -- *; else shasum -a 256 -- *; fi >"$work/SHA256SUMS")
mv "$work/SHA256SUMS" "$files"
mkdir -p "$(dirname "$out")"
mv "$files" "$out"
