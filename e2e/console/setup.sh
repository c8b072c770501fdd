#!/usr/bin/env bash
# Installs what the console's tests and linters need, unless it is available: Debian's Chromium,
# fonts and Node.js, and the npm packages in e2e/console/node_modules.
# With --lint it installs only what the linters need.
set -euo pipefail
cd "$(dirname "$0")"

# shellcheck source=e2e/harness/apt.sh
. ../harness/apt.sh

# The headless shell is Chromium without the browser's own interface, and needs much less CPU.
browser() {
  [ -n "${CHROMIUM:-}" ] || have chromium-headless-shell || packages chromium-headless-shell fonts-dejavu-core ||
    have chromium || have chromium-browser || packages chromium fonts-dejavu-core
}

modules() {
  have npm || packages nodejs npm || return 1
  cmp -s package-lock.json node_modules/.installed && return
  echo "installing the console's npm packages into e2e/console/node_modules"
  npm ci --silent --no-audit --no-fund --ignore-scripts && cp package-lock.json node_modules/.installed
}

missing=()
[ "${1:-}" = --lint ] || browser || missing+=(Chromium)
modules || missing+=("the npm packages")

for tool in ${missing[@]+"${missing[@]}"}; do
  echo "$tool could not be installed: the console's tests are skipped, or fail in CI"
done
[ ${#missing[@]} = 0 ] || [ "${CI:-}" != true ]
