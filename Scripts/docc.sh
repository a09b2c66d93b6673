#!/usr/bin/env bash
# Builds the API reference of the library products into .build/docc. A warning is an error.
# It reads the modules that Scripts/test.sh --all has built.
#   Scripts/docc.sh
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
cd "$(dirname "${BASH_SOURCE[0]}")/.."

toolchain=$(Scripts/toolchain.sh)
PATH=$toolchain/bin:$PATH
build=$PWD/.build/release
out=.build/docc
target=$(swiftc -print-target-info | python3 -c 'import json, sys; print(json.load(sys.stdin)["target"]["triple"])')

# The C modules that the libraries import indirectly.
flags=()
for map in "$build"/*.build/module.modulemap "$PWD"/Sources/Support/C/*/module.modulemap; do
    flags+=(-Xcc "-fmodule-map-file=$map")
done
while IFS= read -r directory; do flags+=(-Xcc "-I$directory"); done < <(
    find "$PWD/.build/checkouts" -type d -name include -path '*/Sources/*')

# DocC copies its template with the files' owner, which fails if the toolchain is another user's.
export DOCC_HTML_DIR=$PWD/$out/template
mkdir -p "$out"
cp -RT --no-preserve=mode "$toolchain/share/docc/render" "$DOCC_HTML_DIR"

status=0
for module in KVClient KVConfiguration KVDiscovery KVRollouts; do
    graphs=$out/$module.symbols
    rm -rf "$graphs"
    mkdir -p "$graphs"
    swift-symbolgraph-extract -module-name "$module" -target "$target" -I "$build/Modules" "${flags[@]}" \
        -module-cache-path "$out/cache" -emit-extension-block-symbols -skip-synthesized-members \
        -output-dir "$graphs"
    docc convert "Sources/Client/$module/$module.docc" --additional-symbol-graph-dir "$graphs" \
        --warnings-as-errors --output-path "$out/$module.doccarchive" || status=1
done
((status == 0)) || exit 1
echo "built the API reference in $out"
