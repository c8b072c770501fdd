#!/usr/bin/env bash
# Unpacks Debian's promtool into .roundtable/promtool, unless it is available. Installing the package
# would also start a Prometheus server.
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$PWD/.roundtable/promtool

for promtool in promtool "$dir/promtool"; do
  "$promtool" --version >/dev/null 2>&1 && exit 0
done

# Before Debian 13, promtool is a part of the package prometheus.
unpack() (
  rm -rf "$dir" && mkdir -p "$dir" && cd "$dir" &&
    { apt-get download -qq promtool 2>/dev/null || apt-get download -qq prometheus; } &&
    dpkg-deb --fsys-tarfile ./*.deb | tar x --strip-components 3 ./usr/bin/promtool && rm ./*.deb
)

if command -v apt-get >/dev/null; then
  echo "unpacking Debian's promtool into .roundtable/promtool"
  unpack && exit 0
  e2e/harness/retry.sh apt-get update -qq && unpack && exit 0
fi

echo "promtool could not be installed: put it on PATH. The tests of the alerts are skipped, or fail in CI"
[ "${CI:-}" != true ]
