#!/usr/bin/env bash
# Builds everything that is given away: archives for Linux and macOS, Debian
# packages, their checksums, and images where image.sh can. `make release` calls it
# with VERSION, COMMIT and LDFLAGS.
#
# TARGETS chooses systems: TARGETS=linux/amd64 make release
set -euo pipefail
cd "$(dirname "$0")/../.."

targets=${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
[ -n "${VERSION:-}" ] || { echo "VERSION is required: VERSION=v1.2.3 make release" >&2; exit 2; }

out=.roundtable/release
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out"
mkdir -p "$out"
deploy/release/extras.sh .roundtable/bin/roundtable "$work/extras"

# package makes a Debian package of what stands in a folder.
package() {
  sed -e "s|@VERSION@|$VERSION|" -e "s|@ARCH@|$2|" -e "s|@FOLDER@|$1|" -e "s|@DOC@|$work/extras/doc|" deploy/release/nfpm.yaml > "$work/nfpm.yaml"
  go run "$nfpm" package --config "$work/nfpm.yaml" --packager deb --target "$out/"
}

for target in $targets; do
  system=${target%/*} arch=${target#*/} name=roundtable-$VERSION-${target/\//-}
  echo "$name"
  mkdir "$work/$name"
  GOOS=$system GOARCH=$arch CGO_ENABLED=0 go build -trimpath -ldflags "-s -w ${LDFLAGS:-}" -o "$work/$name/roundtable" ./cmd/roundtable
  cp -R "$work"/extras/{man,completions,roundtable.service,doc/.} "$work/$name"
  tar -czf "$out/$name.tar.gz" -C "$work" "$name"
  [ "$system" != linux ] || package "$work/$name" "$arch"
done
(cd "$out" && if command -v sha256sum >/dev/null; then sha256sum -- *; else shasum -a 256 -- *; fi > "$work/SHA256SUMS")
mv "$work/SHA256SUMS" "$out"

folder=$work/roundtable-$VERSION-linux-$(go env GOARCH)
if [ -d "$folder" ]; then
  for image in serve nonroot dev; do
    tag=roundtable:$VERSION
    [ "$image" = serve ] || tag+=-$image
    deploy/release/image.sh "$folder" "$image" "$tag" || { [ $? = 3 ] && break; exit 1; }
  done
else
  echo "skipping images: TARGETS has no Linux build for this machine's architecture"
fi
ls -l "$out"
