#!/usr/bin/env bash
# Runs a go command that downloads modules, and repeats it if it fails: go gives up after one network error.
set -uo pipefail

for pause in 2 10 30; do
  "$@" && exit 0
  echo "'$*' failed, and is tried again in $pause s" >&2
  sleep "$pause"
done
"$@"
