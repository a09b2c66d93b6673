#!/usr/bin/env bash
# Builds a Debian package of kvserver, kvctl and kvagent, with systemd units, settings, man pages and
# completions, and prints its path. Also writes packages of debug symbols (martlet-dbgsym) and of a static
# kvctl (martlet-static), and a CycloneDX SBOM.
#   Scripts/package.sh [--bin DIR] [--out DIR]
# --bin DIR   package the programs in DIR, such as those of Scripts/build-release.sh
# --out DIR   write the files to DIR (default: .build-release)
# Without --bin, it runs `Scripts/build.sh --optimized`, whose symbols have function names but no line numbers.
# It writes no package unless every program starts.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

bin=""
out=.build-release
while [ $# -gt 0 ]; do
    case $1 in
    --bin) bin=${2:?--bin needs a folder}; shift 2 ;;
    --out) out=${2:?--out needs a folder}; shift 2 ;;
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    *) echo "package.sh: $1 isn't known; see --help" >&2; exit 64 ;;
    esac
done
Scripts/require-linux.sh
Scripts/install-packages.sh dpkg-shlibdeps=dpkg-dev >&2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
Scripts/staging/stage.sh "$root/usr" "$bin" >&2
bin=${bin:-.build-optimized/release}
mv "$root"/usr/share/zsh/{site-functions,vendor-completions}
# What somebody's umask forbids is allowed in a package.
umask 022
mkdir -p "$root/DEBIAN" "$out"

put() { install -D -m "${3:-644}" "$1" "$root/$2"; }

# The kvctl for other images. The release build has linked it, and any other build has its objects.
static=$work/static
static_kvctl=$static/usr/lib/martlet/kvctl
mkdir -p "$static/DEBIAN" "${static_kvctl%/*}"
if [ -e "$bin/kvctl-static" ]; then
    cp "$bin/kvctl-static" "$static_kvctl"
elif [ -d "$bin/kvctl.product" ]; then
    python3 Scripts/staging/relink.py "$bin/kvctl" "$static_kvctl" --static >&2
else
    echo "package.sh: $bin has no static kvctl, so martlet-static is left out; for the image, omit --bin" >&2
fi

# A wrong link can succeed, so each program must start as it is packed, and print what is expected of it.
start() {
    local program=$1 option=$2 expected=$3 output status=0
    output=$(timeout 60 "$program" "$option" 2>&1 </dev/null) || status=$?
    [[ $status == 0 && $output == *"$expected"* ]] && return
    echo "package.sh: no package was written, because /${program#"$work"/*/} does not work: $option should print" \
        "\"$expected\", but exited with status $status and printed: ${output:-nothing}" >&2
    exit 1
}
version=$("$bin/kvserver" --version | cut -d ' ' -f 2)

# Debuggers find a program's symbols by its build ID or, without one, by its path.
symbols=$work/symbols
mkdir -p "$symbols/DEBIAN"
for program in "$root"/usr/bin/* "$static_kvctl"; do
    [ -e "$program" ] || continue
    id=$(readelf --notes "$program" | sed -n 's/.*Build ID: //p')
    file=$symbols/usr/lib/debug/${program#"$work"/*/}.debug
    if [ -n "$id" ]; then file=$symbols/usr/lib/debug/.build-id/${id:0:2}/${id:2}.debug; fi
    mkdir -p "${file%/*}"
    objcopy --only-keep-debug "$program" "$file"
    objcopy --strip-all --add-gnu-debuglink="$file" "$program"
    chmod 644 "$file"
    chmod 755 "$program"
    start "$program" --version "$version"
done
start "$root/usr/lib/martlet/swift-backtrace" --help "usage: swift-backtrace"

put Packaging/martlet.service usr/lib/systemd/system/martlet.service
put Packaging/martlet.yaml etc/martlet/martlet.yaml
for unit in martlet-backup.{service,timer}; do put "Packaging/$unit" "usr/lib/systemd/system/$unit"; done
put Packaging/martlet-backup.default etc/default/martlet-backup
put Packaging/kvagent.service usr/lib/systemd/system/kvagent.service
put Packaging/kvagent.default etc/default/kvagent
for folder in services templates ports; do install -d "$root/etc/kvagent/$folder"; done
put Packaging/copyright usr/share/doc/martlet/copyright
# The manual keeps its layout, so that its relative links work.
for page in README.md CHANGELOG.md CONTRIBUTING.md {Benchmarks,Scripts/drill,Tests/Mutants,docs}/README.md docs/*/*; do
    put "$page" "usr/share/doc/martlet/$page"
done
for file in alerts.yml grafana-dashboard.json; do
    put "monitoring/$file" "usr/share/doc/martlet/monitoring/$file"
done

# Debian's tools expect this name and format. The manual links to CHANGELOG.md, which therefore stays as it is.
gzip -9n >"$root/usr/share/doc/martlet/changelog.gz" <<TEXT
martlet ($version) unstable; urgency=medium

  * The changes and upgrade steps of every release are in the package martlet:
    /usr/share/doc/martlet/CHANGELOG.md

 -- Martlet <>  $(date --utc --rfc-email --reference CHANGELOG.md)
TEXT

# dpkg-shlibdeps knows which packages hold the libraries, and asks for a source package's control file.
mkdir -p "$work/debian"
printf 'Source: martlet\n\nPackage: martlet\nArchitecture: any\n' >"$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O root/usr/bin/* root/usr/lib/martlet/* 2>"$work/warnings") ||
    { cat "$work/warnings" >&2; exit 1; }

architecture=$(dpkg --print-architecture)

# The dependencies of the build that made the programs, or else those of this checkout.
for build in "$bin/work/guided" "$bin/../.." .build; do [ ! -e "$build/workspace-state.json" ] || break; done
python3 Scripts/sbom.py "$build" "$version" >"$work/text"
put "$work/text" usr/share/doc/martlet/martlet.cdx.json
cp "$work/text" "$out/martlet_$version.cdx.json"

cat >"$root/DEBIAN/control" <<TEXT
Package: martlet
Version: $version
Architecture: $architecture
Maintainer: Martlet
Section: database
Priority: optional
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f 1)
Depends: adduser, ${libraries#*=}
Recommends: age
Description: replicated, strongly consistent key-value store
 Keeps configuration that reloads while it runs, and tells services where others are. It speaks the
 etcd v3 API, so etcd's clients work unchanged.
TEXT
printf '%s\n' /etc/martlet/martlet.yaml /etc/default/{kvagent,martlet-backup} >"$root/DEBIAN/conffiles"
for script in Packaging/maintainer/*; do install -m 755 "$script" "$root/DEBIAN"; done
(cd "$root" && find . -type f ! -path './DEBIAN/*' -printf '%P\0' | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"

install -D Packaging/martlet-symbolize.sh "$symbols/usr/bin/martlet-symbolize"
install -D -m 644 -t "$symbols/usr/share/doc/martlet-dbgsym" "$root"/usr/share/doc/martlet/{changelog.gz,copyright}
cat >"$symbols/DEBIAN/control" <<TEXT
Package: martlet-dbgsym
Source: martlet
Version: $version
Architecture: $architecture
Maintainer: Martlet
Section: debug
Priority: optional
Installed-Size: $(du -sk --exclude=DEBIAN "$symbols" | cut -f 1)
Depends: binutils, martlet (= $version)
Description: debug symbols for martlet
 Resolves the addresses in crash reports to functions and, for a release build, source lines.
TEXT
dpkg-deb --root-owner-group -Zzstd --build "$symbols" "$out/martlet-dbgsym_${version}_$architecture.deb" >/dev/null

if [ -e "$static_kvctl" ]; then
    install -D -m 644 -t "$static/usr/share/doc/martlet-static" \
        "$root"/usr/share/doc/martlet/{changelog.gz,copyright,martlet.cdx.json}
    cat >"$static/DEBIAN/control" <<TEXT
Package: martlet-static
Source: martlet
Version: $version
Architecture: $architecture
Maintainer: Martlet
Section: database
Priority: optional
Installed-Size: $(du -sk --exclude=DEBIAN "$static" | cut -f 1)
Description: statically linked kvctl
 /usr/lib/martlet/kvctl needs no library, so it can be copied into any container image.
TEXT
    dpkg-deb --root-owner-group -Zzstd --build "$static" "$out/martlet-static_${version}_$architecture.deb" >/dev/null
fi

package=$out/martlet_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zzstd --build "$root" "$package" >/dev/null
echo "$package"
