#!/usr/bin/env bash
# Installs helm into .roundtable/helm for the chart's rendering tests, unless it is available.
# It takes conda-forge's build if there is a conda client, and otherwise builds it with Go.
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$PWD/.roundtable/helm
version=4.2.0

for helm in helm "$dir/bin/helm"; do
  "$helm" version >/dev/null 2>&1 && exit 0
done

for conda in micromamba mamba conda; do
  command -v "$conda" >/dev/null || continue
  echo "installing helm from conda-forge into .roundtable/helm"
  rm -rf "$dir"
  "$conda" create --yes --quiet --prefix "$dir" --override-channels --channel conda-forge "kubernetes-helm=$version" && exit 0
done

echo "building helm into .roundtable/helm, which takes a few minutes once"
CGO_ENABLED=0 GOBIN=$dir/bin e2e/harness/retry.sh go install "helm.sh/helm/v4/cmd/helm@v$version" && exit 0

echo "helm could not be installed: the tests that need it are skipped, or fail in CI"
[ "${CI:-}" != true ]
