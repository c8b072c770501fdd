#!/usr/bin/env bash
# Writes the files that ship with the binary into FOLDER: man pages, completions,
# documentation, and a systemd unit for a binary in PREFIX/bin (default /usr/local).
#
#   deploy/release/extras.sh BINARY FOLDER [PREFIX]
set -euo pipefail

binary=$1 folder=$2 prefix=${3-/usr/local}
root=$(cd "$(dirname "$0")/../.." && pwd)
[[ -z $prefix || $prefix == /* ]] || prefix=$PWD/$prefix
mkdir -p "$folder/completions"
"$binary" man "$folder/man"
# The third field of the title line is the month in which the page was generated.
for page in "$folder"/man/*; do
  undated=$(sed 's/^\(\.TH "[^"]*" "[^"]*"\) "[^"]*"/\1 ""/' "$page")
  printf '%s\n' "$undated" > "$page"
done
for shell in bash zsh fish; do
  "$binary" completion "$shell" > "$folder/completions/roundtable.$shell"
done

unit=$(<"$root/deploy/systemd/roundtable.service")
printf '%s\n' "${unit%%ExecStart=*}ExecStart=\"${prefix%/}/bin/roundtable\"${unit#*ExecStart=/usr/bin/roundtable}" > "$folder/roundtable.service"

# The repository's layout is kept, so that links between the pages work.
mkdir -p "$folder/doc/deploy"
cp -R "$root"/{*.md,LICENSE,docs} "$folder/doc"
rm "$folder/doc/docs/docs.go"
cp -RL "$root"/deploy/{README.md,grafana,kubernetes,prometheus,systemd} "$folder/doc/deploy"
chmod -R u=rwX,go=rX "$folder/doc"
