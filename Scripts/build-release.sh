#!/usr/bin/env bash
# Builds kvserver, kvctl and kvagent for distribution, into .build-release. They run without Swift.
# kvserver is optimized with the profile of a training run, for up to 10 % more throughput than
# `swift build -c release` gives. The build takes 70 to 110 CPU-minutes, or 35 to 70 minutes on two cores.
# It is skipped if nothing has changed.
#   Scripts/build-release.sh [--incremental [PROGRAM]]
# --incremental   recompile only what has changed, with the last build's profile; do not use it for a release
# To try the result: Scripts/cluster.sh up --bin .build-release
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The build takes long: whoever asked for something else should hear of it at once.
case "${1-}" in
"" | --incremental) ;;
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' Scripts/build-release.sh; exit ;;
*) echo "build-release.sh: unknown argument $1; see --help" >&2; exit 64 ;;
esac

out=$PWD/.build-release
work=$out/work
log=$out/build.log
training_port=28379

MARTLET_COMMIT=$(Scripts/commit.sh)
export MARTLET_COMMIT

say() { printf '%s\n' "$*"; }

# All that the result depends on, the compiler included.
stamp() {
    { swiftc --version 2>&1
      find Package.swift Sources Benchmarks/Load Scripts/{build-release.sh,staging/{linker-options.txt,relink.py,static.c}} -type f -print0 | sort -z |
          xargs -0 sha256sum; } | sha256sum
}

compile() {
    swift build -c release --build-system native "$@" >>"$log" 2>&1 ||
        { tail -n 20 "$log" >&2; say "the build failed; the full log is in $log" >&2; exit 1; }
}

# Programs into a build folder of their own, with these options.
build() {
    local scratch=$1 programs=$2 product
    shift 2
    for product in $programs; do compile --product "$product" --scratch-path "$work/$scratch" "$@"; done
}

# Members write their profiles where `train` says; what kvctl has counted is of no use.
export LLVM_PROFILE_FILE=/dev/null
cluster() { Scripts/cluster.sh "$@" --bin "$work/instrumented/release" --dir "$work/cluster" --base-port $training_port; }

endpoint() { cluster status | awk -v role="$1" '$3 == role { sub("http://", "", $NF); print $NF; exit }'; }

load() {
    local role=$1
    shift
    .build/release/kvload run "$@" --endpoint "$(endpoint "$role")" >>"$log"
}

# What a member does most, with as much time for each as it deserves: all that is left out counts as rare, and becomes slower.
train() {
    trap 'cluster down >>"$log"' EXIT
    LLVM_PROFILE_FILE="$work/profiles/%p.profraw" cluster up >>"$log"
    load leader put --connections 8 --streams 16 --keys 100000 --seconds 3
    load leader put --connections 64 --seconds 3
    load leader put --connections 1 --seconds 1
    load leader range --connections 64 --seconds 3
    load leader range --connections 64 --streams 16 --seconds 1
    load leader serializable-range --connections 64 --seconds 1
    load leader txn --connections 8 --streams 16 --seconds 3
    load leader keep-alive --connections 64 --streams 16 --seconds 2
    load follower put --connections 64 --streams 16 --seconds 1
    load follower range --connections 64 --streams 16 --seconds 1
    # A member writes its profile when it ends. The second start has a snapshot to load and a log to apply.
    cluster down >>"$log"
    LLVM_PROFILE_FILE="$work/profiles/%p.profraw" cluster up >>"$log"
    .build/release/kvload watch --watchers 1000 --events 300 --endpoint "$(endpoint leader)" >>"$log"
    "$work/instrumented/release/kvctl" --endpoints "$(endpoint leader)" get "" --prefix >/dev/null
    cluster down >>"$log"
    trap - EXIT
}

toolchain=$(Scripts/toolchain.sh)
runtime=$(find "$toolchain/lib/clang" -name "libclang_rt.profile-$(uname -m).a" | head -n 1)
[ -n "$runtime" ] || { say "this toolchain has no libclang_rt.profile, which writes profiles; use: swift build -c release" >&2; exit 1; }

# Code that the training never ran is kept apart, so that an idle member uses less memory.
build_guided() {
    local programs=${1:-kvserver kvctl kvagent} program
    build guided "$programs" --static-swift-stdlib -Xswiftc -use-ld=lld \
        -Xlinker -z -Xlinker keep-text-section-prefix \
        $(sed -n 's/^-/-Xlinker -/p' Scripts/staging/linker-options.txt) \
        -Xswiftc -Xfrontend -Xswiftc -ir-profile-use="$work/profile"
    for program in $programs; do install "$work/guided/release/$program" "$out"; done
    if [[ $programs == *kvctl* ]]; then
        python3 Scripts/staging/relink.py "$work/guided/release/kvctl" "$out/kvctl-static" --static
    fi
    # What writes a crash's backtrace is looked for beside a program that has Swift's library in itself.
    cp "$toolchain/libexec/swift/linux/swift-backtrace-static" "$out/swift-backtrace"
    say "built $programs in $out after $((SECONDS / 60)) minutes; pass that directory to the --bin of install.sh or package.sh"
}

if [ "${1-}" = --incremental ]; then
    [ -e "$work/profile" ] || { say "--incremental needs the profile of an earlier build; run Scripts/build-release.sh first" >&2; exit 1; }
    rm -f "$out/stamp"
    build_guided "${2-}"
    exit
fi

mkdir -p "$out"
now=$(stamp)
if [ -x "$out/kvserver" ] && [ "$(cat "$out/stamp" 2>/dev/null)" = "$now" ]; then exit 0; fi
# An object file isn't made anew when only the profile is another one.
rm -rf "$work" "$out/stamp"
mkdir -p "$work/profiles"
: >"$log"
Scripts/install-packages.sh python3=python3

say "1 of 3: an instrumented build, 15 to 30 minutes on 2 cores (log: $log)"
Benchmarks/build-tools.sh --load-only
# The driver knows the flag, but hands it on for single files only.
build instrumented "kvserver kvctl" -Xswiftc -Xfrontend -Xswiftc -ir-profile-generate \
    -Xlinker -u__llvm_profile_runtime -Xlinker "$runtime"

say "2 of 3: training on three members, half a minute"
train
"$toolchain/bin/llvm-profdata" merge -o "$work/profile" "$work"/profiles/*.profraw >>"$log" 2>&1

say "3 of 3: the profile-guided build, 20 to 40 minutes"
rm -rf "$work"/{instrumented,cluster,profiles}
build_guided
echo "$now" >"$out/stamp"
