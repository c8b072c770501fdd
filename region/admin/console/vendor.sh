#!/bin/sh
# Recreates static/vendor from the packages that e2e/console/package.json pins. Run
# e2e/console/setup.sh first. An argument names another destination, which must be empty.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
modules=$(cd "$here/../../../e2e/console/node_modules" && pwd)
[ $# != 0 ] || rm -rf "$here/static/vendor"
vendor=${1:-$here/static/vendor}
mkdir -p "$vendor"
vendor=$(cd "$vendor" && pwd)
cd "$modules"

# The Content-Security-Policy allows no import map, so bare specifiers become paths.
# A third argument is a further sed command.
module() {
	sed -e 's|from"preact"|from"./preact.js"|' -e '/^\/\/# sourceMappingURL=/d' -e "${3:-}" "$1" >"$vendor/$2"
}
# tsc reads a .d.ts file in place of the module beside it.
types() {
	printf '%s\n' "$2" >"$vendor/$1.d.ts"
}

module preact/dist/preact.module.js preact.js
types preact 'export * from "preact";'
module preact/hooks/dist/hooks.module.js preact-hooks.js
types preact-hooks 'export * from "preact/hooks";'
cp preact/LICENSE "$vendor/preact.LICENSE"

module htm/dist/htm.module.js htm.js
cp htm/dist/htm.d.ts "$vendor/htm.d.ts"
cp htm/LICENSE "$vendor/htm.LICENSE"

module uplot/dist/uPlot.esm.js uplot.js
types uplot 'export { default } from "uplot";'
cp uplot/dist/uPlot.min.css "$vendor/uplot.css"
cp uplot/LICENSE "$vendor/uplot.LICENSE"

# Go leaves the subfolders of any vendor folder out of a module, so "go install" would miss them.
for name in sha2 hmac utils _md _u64; do
	module "@noble/hashes/$name.js" "noble-hashes-$name.js" "/^import /s|'\./|'./noble-hashes-|"
done
for name in sha2 hmac utils; do
	types "noble-hashes-$name" "export * from \"@noble/hashes/$name.js\";"
done
cp @noble/hashes/LICENSE "$vendor/noble-hashes.LICENSE"

for name in preact htm uplot @noble/hashes; do
	echo "$name@$(node -p "require('./$name/package.json').version")"
done >"$vendor/VERSIONS"
