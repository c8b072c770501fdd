#!/usr/bin/env bash
# Compiles the binary for each target, packages them with package.sh, and builds images where
# image.sh can. `make release` calls it with VERSION, COMMIT, SOURCE_DATE_EPOCH and LDFLAGS.
#
#   deploy/release/release.sh NATIVE BUILD_FLAG...
#
# NATIVE is a binary for this machine, which writes the man pages.
# TARGETS chooses systems: TARGETS=linux/amd64 make release. IMAGES= skips the images.
set -euo pipefail
cd "$(dirname "$0")/../.."

[ $# -ge 2 ] || { echo "usage: release.sh NATIVE BUILD_FLAG...; make release calls it" >&2; exit 2; }
native=$1
shift
targets=${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}
[ -n "${VERSION:-}" ] || { echo "VERSION is required: VERSION=v1.2.3 make release" >&2; exit 2; }
[ -n "${SOURCE_DATE_EPOCH:-}" ] || { echo "SOURCE_DATE_EPOCH is required: the time of the commit, in seconds" >&2; exit 2; }
[ -z "$(git status --porcelain 2>/dev/null)" ] || echo "warning: the checkout has uncommitted changes, so its commit will not reproduce this release" >&2

out=.roundtable/release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

binaries=()
for target in $targets; do
  echo "compiling $target"
  # Go's own version stamp differs between a clone, a worktree and a source archive.
  GOOS=${target%/*} GOARCH=${target#*/} GOAMD64=v1 GOARM64=v8.0 CGO_ENABLED=0 \
    go build "$@" -buildvcs=false -ldflags "-s -w ${LDFLAGS:-}" -o "$work/$target/roundtable" ./cmd/roundtable
  chmod 755 "$work/$target/roundtable"
  binaries+=("$target=$work/$target/roundtable")
done
rm -rf "$out"
deploy/release/package.sh "$out" "$native" "${binaries[@]}"

folder=$work/linux/$(go env GOARCH)
if [ -d "$folder" ]; then
  for image in ${IMAGES-serve nonroot dev}; do
    tag=roundtable:$VERSION
    [ "$image" = serve ] || tag+=-$image
    deploy/release/image.sh "$folder" "$image" "$tag" || { [ $? = 3 ] && break; exit 1; }
  done
else
  echo "skipping images: TARGETS has no Linux build for this machine's architecture"
fi
ls -l "$out"
