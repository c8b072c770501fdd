#!/usr/bin/env bash
# Starts a real Kubernetes on this machine, runs the tests of this folder there, and removes
# it. Where that is impossible, it says why and fails.
#
# TESTS chooses tests by their names, as "go test -run" does. KEEP=1 leaves the cluster there.
set -euo pipefail
cd "$(dirname "$0")/../.."

dir=$PWD/.roundtable/kubernetes
cluster=$PWD/e2e/kubernetes/cluster/cluster.sh
export KUBERNETES_DIR=$dir

none() {
  echo "not tested on Kubernetes: $*" >&2
  exit 1
}
[ "$(uname -s)" = Linux ] || none "its nodes need Linux"
[ "$(id -u)" = 0 ] || none "only root can start it"
unshare --mount --pid --net --fork true 2>/dev/null || none "this machine allows no namespaces"
command -v apt-get >/dev/null || none "what it needs are Debian's packages"
command -v micromamba mamba conda >/dev/null || none "its programs come from conda-forge, which needs micromamba, mamba or conda"

e2e/kubernetes/setup.sh
e2e/backup/setup.sh
mkdir -p "$dir"
if ! docker version >/dev/null 2>&1 && ! command -v podman >/dev/null && ! command -v buildah >/dev/null; then
  echo "installing buildah"
  { apt-get update && apt-get install -y --no-install-recommends buildah; } >"$dir/packages.log" 2>&1 ||
    { tail -n 20 "$dir/packages.log" >&2; exit 1; }
fi
# The names are those in docs/operate/kubernetes.md.
for version in v1 v2; do
  make --no-print-directory -s image IMAGE="registry.example.com/roundtable:$version" ARCHIVE="$dir/$version.tar"
done

"$cluster" up
[ "${KEEP:-}" = 1 ] || trap '"$cluster" down' EXIT
"$cluster" load-image "$dir/v1.tar"
"$cluster" load-image "$dir/v2.tar"
rm "$dir/v1.tar" "$dir/v2.tar"

CGO_ENABLED=0 go test -c -o "$dir/kubernetes.test" ./e2e/kubernetes
PATH=$dir/bin:$PATH:$PWD/.roundtable/helm/bin:$PWD/.roundtable/seaweedfs/bin
cd e2e/kubernetes
ROUNDTABLE_KUBERNETES=1 ROUNDTABLE_BINARY=${OLDPWD}/.roundtable/image/roundtable \
  "$cluster" run "$dir/kubernetes.test" -test.v -test.timeout 45m -test.run "${TESTS:-.}" | tee "$dir/test.log"
grep -q -e '--- PASS' "$dir/test.log" || none "no test matches ${TESTS:-.}"
if grep -e '--- SKIP' -e 'no tests to run' "$dir/test.log"; then
  none "some tests did not run"
fi
