#!/usr/bin/env bash
# Runs staticcheck over the Go files that have come since the first release. Older
# ones are as they are.
set -euo pipefail
cd "$(dirname "$0")/../.."

first=07ee965

if ! git cat-file -e "$first^{commit}" 2>/dev/null; then
  echo "staticcheck does not run: there is no history that tells new files"
  exit 0
fi
files=$({ git diff --name-only --diff-filter=A "$first" -- '*.go'; git ls-files --others --exclude-standard -- '*.go'; } | sort -u)
[ -n "$files" ] || exit 0
# The Go test kit is a module of its own. So is the Collector, which takes too long to compile.
kit=deploy/go/roundtabletest
collector=e2e/collector/otelcol
packages=()
while read -r package; do
  [ "$package" = "./$kit" ] || [ "$package" = "./$collector" ] || packages+=("$package")
done < <(xargs -n 1 dirname <<<"$files" | grep -Ev '(^|/)testdata(/|$)' | sort -u | sed 's,^,./,')

# Less frequent garbage collection saves a quarter of the analysis. It then needs about 1.3 GB.
export GOGC=${GOGC:-400}

status=0
found=$(go tool -modfile=e2e/tidy/tools.mod staticcheck -tags bench "${packages[@]}" 2>&1) || status=$?
if [ "$status" -gt 1 ] || { [ "$status" = 1 ] && ! grep -qE '^[^ :]+\.go:[0-9]+:' <<<"$found"; }; then
  echo "$found" >&2
  exit 1
fi
if grep -F -f <(awk '{ print $0 ":" }' <<<"$files") <<<"$found"; then
  exit 1
fi

# The run above has left the program in Go's build cache.
staticcheck=$(go tool -modfile=e2e/tidy/tools.mod -n staticcheck)
cd "$kit"
"$staticcheck" .
