#!/usr/bin/env bash
# Writes LICENSE, and THIRD_PARTY_NOTICES for the code in the binaries, into FOLDER. It needs Go, and
# fails if the license of a module is missing or not one that pack/licenses.go accepts.
#
#   deploy/release/licenses.sh FOLDER BINARY...
set -euo pipefail
umask 022

[ $# -ge 2 ] || { echo "usage: licenses.sh FOLDER BINARY..." >&2; exit 2; }
folder=$1
shift
root=$(cd "$(dirname "$0")/../.." && pwd)
binaries=()
for binary in "$@"; do
  [[ $binary == /* ]] || binary=$PWD/$binary
  binaries+=("$binary")
done

# The caller may be compiling for another platform.
notices=$(GOOS=$(go env GOHOSTOS) GOARCH=$(go env GOHOSTARCH) \
  go -C "$root" run -buildvcs=false -trimpath ./deploy/release/pack notices region/admin/console/static/vendor "${binaries[@]}")
mkdir -p "$folder"
printf '%s\n' "$notices" >"$folder/THIRD_PARTY_NOTICES"
install -m 644 "$root/LICENSE" "$folder"
