#!/usr/bin/env bash
# Installs Debian's HAProxy for the test of the manual's load balancer, unless it is available.
set -euo pipefail
cd "$(dirname "$0")/../.."

# shellcheck source=e2e/harness/apt.sh
. e2e/harness/apt.sh

if ! have haproxy && ! have /usr/sbin/haproxy && ! packages haproxy; then
  echo "HAProxy could not be installed: its test is skipped, or fails in CI"
  [ "${CI:-}" != true ]
fi
