#!/usr/bin/env bash
# Runs a command that downloads something, and repeats it if it fails. The go command, unlike apt,
# npm, pip and conda, gives up after one network error.
set -uo pipefail

for pause in 2 10 30; do
  "$@" && exit 0
  echo "'$*' failed, and is tried again in $pause s" >&2
  sleep "$pause"
done
"$@"
