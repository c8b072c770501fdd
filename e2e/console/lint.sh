#!/usr/bin/env bash
# Type-checks the console, lints it and its tests, and checks its vendored libraries.
# With --write it also formats and fixes. Further arguments are paths for Biome, relative to the repository.
set -euo pipefail
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
flags=(--error-on-warnings --config-path "$PWD/biome.json")
if [ "${1:-}" = --write ]; then
  flags+=(--write)
  shift
fi
[ $# != 0 ] || set -- region/admin/console/static e2e/console deploy/npm e2e/testkit/javascript

status=0
node_modules/.bin/biome check "${flags[@]}" "${@/#/$root/}" || status=1
node_modules/.bin/tsc || status=1

vendor=$(mktemp -d)
trap 'rm -rf "$vendor"' EXIT
"$root/region/admin/console/vendor.sh" "$vendor"
if ! diff -rq "$vendor" "$root/region/admin/console/static/vendor"; then
  echo "the vendored libraries differ from the pinned packages: run region/admin/console/vendor.sh"
  status=1
fi
exit $status
