#!/usr/bin/env bash
# Makes sure that the clients which the tests drive are there: the AWS CLI and boto3,
# from this machine if they are recent, and libraries of JavaScript, Python and Java under
# .roundtable/clients, in the versions that their manifests beside this file name.
# Where something cannot be installed, its tests say that they were skipped.
set -euo pipefail
cd "$(dirname "$0")"
store=../../.roundtable/clients

have() { command -v "$1" >/dev/null 2>&1; }

# packages installs Debian's packages, where that is possible.
packages() {
  [ "$(id -u)" = 0 ] && have apt-get || return 0
  echo "installing Debian's $*"
  export DEBIAN_FRONTEND=noninteractive
  { apt-get update -qq && apt-get install -y -qq "$@" >/dev/null; } || true
}

# missing says what will not be tested.
missing() { echo "$1 missing and could not be installed: their tests are skipped"; }

# Older clients, such as Debian 12's, lack ThrottlingReasons and CloudWatch's JSON protocol.
recent='import boto3, botocore.session
model = botocore.session.get_session().get_service_model("cloudwatch")
assert "json" in model.metadata.get("protocols", [])'
commands() { have aws && python3 -c "$recent" >/dev/null 2>&1; }

# The Makefile puts this virtual environment first on the PATH of the integration tests.
venv=$(cd ../.. && pwd)/.roundtable/clients/aws
PATH=$venv/bin:$PATH
aws_clients() {
  echo "installing the AWS CLI and boto3 into .roundtable/clients"
  python3 -c 'import ensurepip' 2>/dev/null || packages python3-venv
  rm -rf "$venv" && hash -r
  python3 -m venv "$venv" && "$venv/bin/pip" install --quiet awscli==1.45.11 boto3==1.43.11
  hash -r
}

# Each of these installs a language's libraries into a folder.
javascript() { cp javascript/package*.json "$1" && npm ci --prefix "$1" --silent --no-audit --no-fund --ignore-scripts; }
pypi() { PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-deps --target "$@"; }
python() { pypi "$1" --requirement python/requirements.txt; }
moto() { pypi "$1" --requirement moto/requirements.txt --no-compile; }
maven() { mvn --quiet --batch-mode -Dstyle.color=never --file "$1" dependency:copy-dependencies -DoutputDirectory="$(cd "$2" && pwd)"; }
java() { maven java/pom.xml "$1"; }
kcl() { maven kcl/pom.xml "$1"; }

# libraries LANGUAGE MANIFEST: a folder that is whole has a copy of its manifest.
libraries() {
  local folder=$store/$1
  cmp -s "$1/$2" "$folder/installed" && return
  echo "installing libraries of $1 into .roundtable/clients"
  rm -rf "$folder" && mkdir -p "$folder"
  { "$1" "$folder" || "$1" "$folder"; } && cp "$1/$2" "$folder/installed"
}

# pyenv's shims add a tenth of a second to each of the tests' commands.
bypass_shims() {
  [ ! -e "$venv" ] && have pyenv && [ "$(command -v aws)" = "$(pyenv root)/shims/aws" ] || return 0
  mkdir -p "$venv/bin" && ln -s "$(pyenv which aws)" "$(pyenv which python3)" "$venv/bin"
}

# The downloads run in the background. apt runs only in the foreground, because it takes a lock.
trap wait EXIT
{ have mvn && have javac; } || packages maven default-jdk-headless
{ # in sequence, because they share Maven's local repository
  libraries java pom.xml || missing "libraries of Java are"
  libraries kcl pom.xml || missing "the Kinesis Client Library and its adapter are"
} &
have npm || packages nodejs npm
{ libraries javascript package-lock.json || missing "libraries of JavaScript are"; } &

commands || aws_clients || true
if ! commands; then
  missing "the AWS CLI and boto3 are"
  [ "${CI:-}" != true ] || exit 1 # which every change has to work with
fi
bypass_shims || true
python3 -m pip --version >/dev/null 2>&1 || packages python3-pip
{ libraries moto requirements.txt || missing "moto and its libraries are"; } &
libraries python requirements.txt || missing "libraries of Python are"
