#!/usr/bin/env bash
# For the scripts beside it: builds programs unless a folder has them, then runs a measurement of them.
#   with-programs.sh SCRIPT MEASUREMENT.py "PROGRAM..." [--bin DIR]     SCRIPT's first lines are the help
#   with-programs.sh SCRIPT PACKAGE "PROGRAM..." [--bin DIR] [OPTION...]     the package has its own options and help
set -euo pipefail
script=$1 measurement=$2 programs=$3
shift 3
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
bin="" package=()
[ ! -d "$here/$measurement" ] || package=(env "PYTHONPATH=$here" python3 -BP -m "$measurement")
while [ $# -gt 0 ]; do
    case $1 in
    --bin=*) set -- --bin "${1#*=}" "${@:2}" ;;
    --bin)
        [ -d "${2-}" ] || { echo "$(basename "$script"): --bin needs an existing directory with the programs" >&2; exit 64; }
        bin=$(cd "$2" && pwd); shift 2 ;;
    -h | --help)
        [ ${#package[@]} = 0 ] || exec "${package[@]}" --help
        sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$script"; exit ;;
    *)
        [ ${#package[@]} != 0 ] || { echo "$(basename "$script"): $1 isn't known; see --help" >&2; exit 64; }
        package+=("$1"); shift ;;
    esac
done
if [ -z "$bin" ]; then
    [ ${#package[@]} = 0 ] || "${package[@]}" --check-arguments
    "$here/../Scripts/build.sh" $programs
    bin=$(dirname "$here")/.build/release
fi
[ ${#package[@]} = 0 ] || exec "${package[@]}" --bin "$bin"
cd "$here/.."
exec python3 "Benchmarks/$measurement" "$bin"
