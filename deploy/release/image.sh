#!/usr/bin/env bash
# Builds an image from a folder that holds the program for Linux, with docker, podman or
# buildah, whichever is there, and writes it into a file as "docker save" does if one is
# named. No registry is asked.
#
#   deploy/release/image.sh FOLDER TARGET NAME:TAG [FILE.tar]
#
# TARGET is one of deploy/compose/Dockerfile.binary. VERSION and COMMIT become labels. It
# exits with 3 where none of the three is there.
set -euo pipefail
cd "$(dirname "$0")/../.."

folder=$1 target=$2 name=$3 archive=${4:-}

if docker version >/dev/null 2>&1; then
  builder=docker
elif command -v podman >/dev/null; then
  builder=podman
elif command -v buildah >/dev/null; then
  builder=buildah
else
  echo "cannot build an image: it needs a running Docker engine, podman or buildah" >&2
  exit 3
fi

# The default format of podman and buildah has no health checks.
[ "$target" != dev ] || export BUILDAH_FORMAT=docker

label=org.opencontainers.image
"$builder" build -q -t "$name" --target "$target" -f deploy/compose/Dockerfile.binary \
  --label "$label.title=roundtable" --label "$label.licenses=Apache-2.0" \
  --label "$label.version=${VERSION:-}" --label "$label.revision=${COMMIT:-}" "$folder" >/dev/null
echo "image $name"

if [ -n "$archive" ]; then
  rm -f "$archive"
  case $builder in
    buildah) buildah push -q "$name" "docker-archive:$archive:$name" ;;
    *) "$builder" save -o "$archive" "$name" ;;
  esac
  echo "file $archive"
fi
