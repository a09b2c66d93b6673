#!/usr/bin/env bash
# Writes what install.sh, the package and the image have in common into a new prefix: programs that run
# without Swift, the backtracer, man pages and completions. It fails rather than leave any of it out.
#   Scripts/staging/stage.sh PREFIX [DIRECTORY]
# DIRECTORY has the programs; without it they are built.
set -euo pipefail
scripts=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
prefix=$1 bin=${2-}
programs=(kvserver kvctl kvagent)
die() { echo "$*" >&2; exit 1; }

"$scripts/install-packages.sh" python3=python3 readelf=binutils
if [ -z "$bin" ]; then
    "$scripts/build.sh" --optimized "${programs[@]}"
    bin=$scripts/../.build-optimized/release
fi
for program in "${programs[@]}"; do
    [ -x "$bin/$program" ] || die "$bin has no $program; omit --bin to build all programs with the Swift toolchain"
done
releases=$(for program in "${programs[@]}"; do
    "$bin/$program" --version | sed -nE '1s/[^0-9]*([0-9.]+).*/\1/p'
done | sort -u)
[[ $releases != *$'\n'* ]] || die "$bin has programs of different releases; omit --bin to build them"

umask 022
mkdir -p "$prefix"/{bin,lib/martlet} \
    "$prefix"/share/{man/man{1,8},bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}

needs_swift() { [[ $(readelf --dynamic "$1") =~ \[lib(swift|Foundation|dispatch|BlocksRuntime) ]]; }
for program in "${programs[@]}"; do
    staged=$prefix/bin/$program
    if needs_swift "$bin/$program"; then
        python3 "$scripts/staging/relink.py" "$bin/$program" "$staged"
        ! needs_swift "$staged" || die "this toolchain cannot link the Swift runtime into $program; use one from swift.org"
    else
        # The path is in the function that linker-options.txt selects.
        grep -qF ../lib/martlet "$bin/$program" ||
            die "$bin/$program would not find its backtracer; omit --bin, or run Scripts/build-release.sh again"
        install "$bin/$program" "$staged"
    fi
    "$staged" --generate-completion-script bash >"$prefix/share/bash-completion/completions/$program"
    "$staged" --generate-completion-script zsh >"$prefix/share/zsh/site-functions/_$program"
    "$staged" --generate-completion-script fish >"$prefix/share/fish/vendor_completions.d/$program.fish"
done

"$prefix/bin/kvserver" --generate-documentation man | gzip -9n >"$prefix/share/man/man8/kvserver.8.gz"
for program in kvctl kvagent; do
    "$prefix/bin/$program" --experimental-dump-help | python3 "$scripts/manual-page.py" |
        gzip -9n >"$prefix/share/man/man1/$program.1.gz"
done

backtracer=$bin/swift-backtrace
[[ -e $backtracer || $bin != */bin ]] || backtracer=$bin/../lib/martlet/swift-backtrace
if [ ! -e "$backtracer" ] && command -v swiftc >/dev/null; then
    backtracer=$("$scripts/toolchain.sh")/libexec/swift/linux/swift-backtrace-static
fi
[ -e "$backtracer" ] || die "$backtracer is missing, so a crash would leave no report; install the Swift toolchain"
install --strip "$backtracer" "$prefix/lib/martlet/swift-backtrace"
