#!/usr/bin/env bash
# Runs staticcheck. The files of the first release are exempt; first-release.txt has their present names.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Less frequent garbage collection saves a quarter of the analysis. It then needs about 1.3 GB.
export GOGC=${GOGC:-400}

status=0
found=$(go tool -modfile=e2e/tidy/tools.mod staticcheck -tags bench,grpcnotrace ./... 2>&1) || status=$?
finding='^[^ :]+\.go:[0-9]+:'
if [ "$status" -gt 1 ] || { [ "$status" = 1 ] && ! grep -qE "$finding" <<<"$found"; }; then
  echo "$found" >&2
  exit 1
fi
# A cached finding has the absolute path of the checkout in which it was found.
exempt=$(sed 's,.*,^([^:]*/)?&:,' e2e/tidy/first-release.txt)
if grep -E "$finding" <<<"$found" | grep -Ev "$exempt"; then
  exit 1
fi

# The Go test kit is a module of its own. The run above has left the program in Go's build cache.
staticcheck=$(go tool -modfile=e2e/tidy/tools.mod -n staticcheck)
cd deploy/go/roundtabletest
"$staticcheck" .
