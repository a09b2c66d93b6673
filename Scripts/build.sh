#!/usr/bin/env bash
# Builds programs into .build/release, and shows the progress. It returns at once if they are current.
#   Scripts/build.sh [--optimized] kvserver kvctl kvagent
# --optimized   optimize every module, as for an installation, and build into .build-optimized/release
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
Scripts/require-linux.sh
configuration=release directory=.build minutes="4 to 8"
if [ "${1-}" = --optimized ]; then
    configuration=optimized directory=.build-optimized minutes="10 to 15"
    shift
fi
case ${1-} in
-h | --help) sed -n '2,4s/^# //p' Scripts/build.sh; exit ;;
"" | -*) sed -n '2,4s/^# //p' Scripts/build.sh >&2; exit 64 ;;
esac

programs=("$@")
log=$PWD/$directory/build.log
die() { echo "build.sh: $*" >&2; exit 1; }

# SwiftPM takes up to half a minute to find that there is nothing to do. A program's stamp therefore
# identifies what it was built from, and the result, which other builds can replace.
identify() { find -L "$@" -type f -printf '%p %s %C@\n' 2>/dev/null | LC_ALL=C sort || true; }
inputs() {
    Scripts/commit.sh
    echo "$PWD ${CC-} ${MARTLET_COMPILER_WRAPPERS-}"
    identify Package.swift Sources Benchmarks/{CAllocations,Load,Micro} Examples/greeter Tests/TestSupport \
        Scripts/{swiftpm.sh,compilers} "$(Scripts/toolchain.sh)/bin/swift-frontend"
}
stamp() {
    local objects
    mapfile -t objects < <(objects_of "$1")
    { echo "$sources"; identify Package.resolved "$directory/release/$1" "${objects[@]}"; } | sha256sum
}

# The object files of these programs, according to the plan that SwiftPM writes before it compiles.
objects_of() {
    local program
    for program; do
        grep -s -A 2 "^  \"C\.$program-.*\.exe\":" "$directory/release.yaml" | grep -o '/[^"]*\.o"' | tr -d '"' || true
    done | LC_ALL=C sort -u
}

# Sets `remaining` to the work for the missing ones of `objects`. The weights are the ratio of the
# average times to compile a file.
estimate() {
    local object
    remaining=0
    for object in "${objects[@]}"; do
        [ ! -e "$object" ] || continue
        case $object in
        *.swift.o) remaining=$((remaining + 3)) ;;
        *.cc.o) remaining=$((remaining + 1)) ;;
        esac
    done
}

# Shows the elapsed time, the finished share and the phase: on one line of a terminal, and otherwise
# every 20 seconds. SwiftPM's own count is of no use, because its total grows during the build.
progress() {
    local line="" phase="resolving packages" last=0 interval=20 objects=() total=0 remaining share status text
    [ ! -t 1 ] || interval=2
    while :; do
        status=0
        IFS= read -r -t 1 text || status=$?
        line+=$text
        # A status above 128 is a timeout: one module can compile for minutes without any output.
        if ((status > 0 && status <= 128)); then break; fi
        if ((status == 0)); then
            case $line in
            \[*\]\ Compiling\ *) phase="compiling" ;;
            \[*\]\ Linking\ *) phase="linking ${line##* }" ;;
            waiting\ for\ *) phase=$line ;;
            Building\ for\ *)
                phase="compiling"
                if ((total == 0)); then mapfile -t objects < <(objects_of "${programs[@]}"); estimate; total=$remaining; fi
                ;;
            esac
            line=""
        fi
        ((SECONDS - last >= interval)) || continue
        last=$SECONDS share=""
        if ((total > 0)); then estimate; share="about $((remaining < total ? 99 - 99 * remaining / total : 0)) %, "; fi
        printf -v text '  %d:%02d  %s' $((SECONDS / 60)) $((SECONDS % 60)) "$share$phase"
        if [ -t 1 ]; then printf '\r\033[K%s' "${text:0:78}"; else echo "$text"; fi
    done
    if [ -t 1 ]; then printf '\r\033[K'; fi
}

Scripts/require-swift.sh
Scripts/install-packages.sh --log "$directory/apt.log" || {
    (($? != 2)) || exit 2
    die "cannot install the build dependencies; see $PWD/$directory/apt.log"
}

# Taken first, so that an edit during the build outdates its result.
sources=$(inputs)
goals=""
for program; do
    [ "$(cat "$directory/stamps/$program" 2>/dev/null)" = "$(stamp "$program")" ] || goals+=" --product=$program"
done
[ -n "$goals" ] || exit 0

mkdir -p "$directory/stamps"
[ -e "$directory/release/kvserver" ] || echo "first build: $minutes minutes on two cores, or twice that if they are slow (log: $log)"
# One invocation of SwiftPM builds one goal, and this target lets it build two programs in parallel.
if ! for goal in ${goals/--product=kvserver --product=kvctl/--target=MartletClusterPrograms}; do
    Scripts/swiftpm.sh build "$configuration" "$goal" 2>&1 || exit
done | tee "$log" | progress; then
    tail -n 20 "$log" >&2
    die "the build failed; the full log is in $log"
fi
for program; do stamp "$program" >"$directory/stamps/$program"; done
