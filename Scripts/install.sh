#!/usr/bin/env bash
# Installs kvserver, kvctl and kvagent with their man pages and completions. They then need neither
# this checkout nor Swift. It makes an optimized build of its own. Run it again to upgrade.
#   Scripts/install.sh [--prefix DIR] [--bin DIR]
#   Scripts/install.sh [--prefix DIR] --uninstall
# --prefix DIR   where to install (default: /usr/local for root, otherwise ~/.local);
#                if you may not write there, the files are copied with sudo
# --bin DIR      install the programs in DIR instead of building them
# --uninstall    remove the installed files; data and settings stay
set -euo pipefail
scripts=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
"$scripts/require-linux.sh"
die() { echo "install.sh: $1" >&2; exit "${2:-1}"; }

prefix=~/.local bin="" uninstall=no
((EUID != 0)) || prefix=/usr/local
while (($#)); do
    case $1 in
    --prefix=* | --bin=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
    --prefix | --bin)
        [[ ${2-} == [!-]* ]] || die "$1 needs a directory" 64
        # The shell leaves the tilde in --prefix=~/dir.
        directory=$2/
        printf -v "${1#--}" %s "$(realpath -ms "${directory/#\~\//$HOME/}")"
        shift 2
        ;;
    --uninstall) uninstall=yes; shift ;;
    -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;;
    *) die "unknown argument $1; see --help" 64 ;;
    esac
done

# The installed files, relative to the prefix. Nothing else is ever removed.
record=lib/martlet/installed-files
[ $uninstall = no ] || [ -f "$prefix/$record" ] || die "it has installed nothing in $prefix; name the place with --prefix"

sudo=()
for existing in "$prefix"/{bin,lib/martlet,share/{man/man{1,8},bash-completion,zsh,fish}}; do
    until [ -e "$existing" ]; do existing=$(dirname "$existing"); done
    [ -d "$existing" ] || die "$existing is not a directory; choose another --prefix"
    [ ! -w "$existing" ] || continue
    command -v sudo >/dev/null || die "you may not write to $existing; run as root, or choose another --prefix"
    echo "you may not write to $existing, so sudo will change the files"
    sudo=(sudo)
    break
done

remove() { while IFS= read -r file; do "${sudo[@]}" rm -f "$prefix/$file"{,.new}; done; }

if [ $uninstall = yes ]; then
    remove <"$prefix/$record"
    remove <<<"$record"
    "${sudo[@]}" rmdir --ignore-fail-on-non-empty "$prefix/lib/martlet"
    echo "removed Martlet from $prefix"
    exit
fi

if [ -n "${SUDO_USER-}" ] && [ -z "$bin" ] && ((EUID == 0)) && [ ! -O "$scripts" ]; then
    die "a build would leave root's files in your checkout; run it without sudo, with --prefix ${prefix@Q}"
fi

staged=$(mktemp -d)
trap 'rm -rf "$staged"' EXIT
"$scripts/staging/stage.sh" "$staged" "$bin"
umask 022
mapfile -t files < <(find "$staged" ! -type d -printf '%P\n' | sort)
{ printf '%s\n' "${files[@]}"; [ ! -e "$prefix/$record" ] || cat "$prefix/$record"; } | sort -u >"$staged/$record"

# The record goes first, so that an interrupted installation can be removed. Renaming replaces a
# running program safely.
for file in "$record" "${files[@]}"; do
    "${sudo[@]}" mkdir -p "$prefix/${file%/*}"
    "${sudo[@]}" cp -PT --remove-destination "$staged/$file" "$prefix/$file.new"
    "${sudo[@]}" mv -fT "$prefix/$file.new" "$prefix/$file"
done

echo "installed kvserver, kvctl and kvagent in $prefix/bin"
[ "$(command -v kvctl)" -ef "$prefix/bin/kvctl" ] || printf 'to use them: export PATH=%q:%s\n' "$prefix/bin" "\$PATH"
