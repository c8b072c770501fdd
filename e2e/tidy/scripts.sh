#!/usr/bin/env bash
# Runs ShellCheck and Ruff on the scripts added since the first release, and mypy on those that are
# not tests, or test the Python package. It runs actionlint on the workflows.
# It installs the tools if they are missing.
set -euo pipefail
cd "$(dirname "$0")/../.."

# shellcheck source=e2e/harness/apt.sh
. e2e/harness/apt.sh

first=07ee965
# mypy needs the types of what the Python test kit and the benchmark import.
tools=(ruff==0.17.8 mypy==2.5.0 pytest==9.2.0 types-boto3==1.43.123 types-boto3-dynamodb==1.43.116 botocore-stubs==1.43.126 numpy==2.4.6)
venv=.roundtable/linters
actionlint_version=1.7.12
actionlint=$PWD/.roundtable/actionlint-$actionlint_version

skip() {
  echo "the scripts are not checked: $1"
  [ "${CI:-}" != true ]
  exit
}

# check runs a command on the new files that match a pattern.
check() {
  { git diff -z --name-only --no-renames --diff-filter=A "$first" -- "$1" && git ls-files -z --others --exclude-standard -- "$1"; } |
    xargs -0 "${@:2}"
}

# install_actionlint takes conda-forge's build if there is a conda client, and otherwise builds it with Go.
install_actionlint() {
  for conda in micromamba mamba conda; do
    have "$conda" || continue
    rm -rf "$actionlint"
    "$conda" create --yes --quiet --prefix "$actionlint" --override-channels --channel conda-forge "actionlint=$actionlint_version" && return
  done
  GOBIN=$actionlint/bin e2e/harness/retry.sh go install "github.com/rhysd/actionlint/cmd/actionlint@v$actionlint_version"
}

if ! git cat-file -e "$first^{commit}" 2>/dev/null; then
  echo "the scripts are not checked: there is no history that tells new files"
  exit 0
fi
have shellcheck || packages shellcheck || skip "ShellCheck could not be installed"
if [ "$(cat "$venv/installed" 2>/dev/null)" != "${tools[*]}" ]; then
  python3 -m venv --clear "$venv" || skip "Python's venv module is missing"
  "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile "${tools[@]}" || skip "Ruff and mypy could not be installed"
  echo "${tools[*]}" >"$venv/installed"
fi
[ -x "$actionlint/bin/actionlint" ] || install_actionlint || skip "actionlint could not be installed"

"$actionlint/bin/actionlint" .github/workflows/*.yml
check '*.sh' shellcheck -x .ci/run
check '*.py' "$venv/bin/ruff" check --quiet --no-cache --select E4,E7,E9,F
check 'deploy/*.py' "$venv/bin/mypy" --strict --no-error-summary --cache-dir=/dev/null e2e/testkit/python
# The embedding model's runtime is too large to install for its types.
check 'e2e/bench/*.py' "$venv/bin/mypy" --strict --no-error-summary --cache-dir=/dev/null --ignore-missing-imports

kit=(--quiet --no-cache --line-length 120 --target-version py310 deploy/python e2e/testkit/python e2e/bench/vectors)
"$venv/bin/ruff" check --select E,F,I,B,UP,SIM "${kit[@]}"
"$venv/bin/ruff" format --diff "${kit[@]}"
