#!/usr/bin/env bash
# Installs the servers of the destination tests, unless they are available: Debian's PostgreSQL,
# and under .roundtable AWS's Lambda runtime interface emulator, kinesalite and the SQL parser sqlfluff.
set -euo pipefail
cd "$(dirname "$0")/../.."
state=$PWD/.roundtable
emulator=github.com/aws/aws-lambda-runtime-interface-emulator/cmd/aws-lambda-rie@v0.0.0-20261030222936-bef5c4ba774d

# shellcheck source=e2e/harness/apt.sh
. e2e/harness/apt.sh

postgres() {
  have initdb || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null && return
  [ "$(id -u)" = 0 ] && have apt-get || return 1
  # The tests create their own clusters. Without this the package creates and starts one.
  local setting=/etc/postgresql-common/createcluster.d/roundtable.conf status=0
  mkdir -p "$(dirname "$setting")" && echo 'create_main_cluster = false' >"$setting" || return 1
  packages postgresql || status=1
  rm -f "$setting"
  return $status
}

# The flags are those of `make test`, which has compiled the standard library.
lambda() {
  local dir=$state/lambda
  if [ "$(cat "$dir/installed" 2>/dev/null)" != "$emulator" ]; then
    echo "building the Lambda runtime interface emulator into .roundtable/lambda"
    GOBIN=$dir e2e/harness/retry.sh go install "$emulator" && echo "$emulator" >"$dir/installed" || return 1
  fi
  go build -buildvcs=false -o "$dir/function" ./e2e/destinations/servers/function
}

kinesalite() {
  local dir=$state/kinesalite source=e2e/destinations/kinesalite
  have npm || packages nodejs npm || return 1
  cmp -s "$source/package-lock.json" "$dir/installed" && return
  echo "installing kinesalite into .roundtable/kinesalite"
  rm -rf "$dir" && mkdir -p "$dir" && cp "$source"/package*.json "$dir" &&
    npm ci --prefix "$dir" --silent --no-audit --no-fund --ignore-scripts &&
    cp "$source/package-lock.json" "$dir/installed"
}

sqlfluff() {
  local dir=$state/sqlfluff pin=sqlfluff==4.6.1
  [ "$(cat "$dir/installed" 2>/dev/null)" = "$pin" ] && return
  echo "installing sqlfluff into .roundtable/sqlfluff"
  python3 -m venv --clear "$dir" || { packages python3-venv && python3 -m venv --clear "$dir"; } || return 1
  "$dir/bin/pip" install --quiet --disable-pip-version-check --no-compile "$pin" && echo "$pin" >"$dir/installed"
}

missing=()
lambda &
building=$!
postgres || missing+=(PostgreSQL)
kinesalite || missing+=(kinesalite)
sqlfluff || missing+=(sqlfluff)
wait $building || missing+=("the Lambda emulator")

for server in ${missing[@]+"${missing[@]}"}; do
  echo "$server could not be installed: its tests are skipped, or fail in CI"
done
[ ${#missing[@]} = 0 ] || [ "${CI:-}" != true ]
