#!/usr/bin/env bash
# Downloads what the tests of the release and the test kit install, in the versions that the manifests
# beside this file name. Run e2e/clients/setup.sh first: it installs Python, Node.js and Maven.
set -euo pipefail
cd "$(dirname "$0")"
store=$(cd ../.. && pwd)/.roundtable/testkit

# Each of these fills a folder, or the cache of its package manager.
python() { python3 -m pip download --quiet --disable-pip-version-check --no-deps --requirement python/requirements.txt --dest "$1"; }
javascript() { cp javascript/package*.json "$1" && npm ci --prefix "$1" --silent --no-audit --no-fund --ignore-scripts && rm -r "$1/node_modules"; }
# Maven fetches its JUnit provider only when there are tests, so this selects a tag that none has.
java() { cp -R java/{pom.xml,src} "$1" && mvn --quiet --batch-mode --file "$1/pom.xml" test -Dgroups=nothing; }

# download LANGUAGE MANIFEST: a complete folder has a copy of its manifest.
download() {
  local folder=$store/$1
  cmp -s "$1/$2" "$folder/installed" && return
  echo "downloading the test kit's $1 libraries"
  rm -rf "$folder" && mkdir -p "$folder"
  if "$1" "$folder" || "$1" "$folder"; then
    cp "$1/$2" "$folder/installed"
  else
    echo "the test kit's $1 libraries could not be downloaded: their tests are skipped, or fail in CI"
  fi
}

trap wait EXIT
download python requirements.txt &
download javascript package-lock.json &
download java pom.xml &
../harness/retry.sh go -C ../.. list -modfile=deploy/release/tools.mod -deps tool >/dev/null
