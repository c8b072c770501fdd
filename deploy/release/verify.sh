#!/usr/bin/env bash
# Builds the release of HEAD again, in a new clone with another umask and time zone, and compares it
# with .roundtable/release. Give it the VERSION and TARGETS of that release.
set -euo pipefail
cd "$(dirname "$0")/../.."

sums=.roundtable/release/SHA256SUMS
[ -f "$sums" ] || { echo "there is no release to verify: run make release" >&2; exit 2; }
clone=$(mktemp -d)
trap 'rm -rf "$clone"' EXIT

(
  umask 077
  git clone --quiet --shared --no-checkout . "$clone"
  git -C "$clone" checkout --quiet --detach "$(git rev-parse HEAD)"
  TZ=Pacific/Kiritimati IMAGES='' make -C "$clone" release
)
diff "$sums" "$clone/$sums" || { echo "the release is not reproducible: the files above differ" >&2; exit 1; }
echo "the release is reproducible: both builds have the same checksums"
