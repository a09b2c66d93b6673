#!/usr/bin/env bash
# An x86 root of Debian unstable that builds arm64 programs with Debian's Swift, and runs them under qemu.
#   root.sh DIR make             make the root, with the arm64 libraries in its /sysroot
#   root.sh DIR run COMMAND...   run a command in the root's /source, with only a loopback network
# Needs root, mmdebstrap and Linux 6.7, which can register an emulator for one user namespace.
set -euo pipefail
usage() { sed -n '2,/^set/s/^# //p' "$0" >&2; exit 64; }
[[ ${2-} =~ ^(make|run)$ ]] || usage
root=$(realpath -m "$1")

fail() { echo "root.sh: $*" >&2; exit 1; }

# bootstrap SUITE DIRECTORY OPTION...
bootstrap() {
    # shellcheck disable=SC2016  # apt expands the format.
    unshare --mount mmdebstrap "${@:3}" --aptopt="$root.apt.conf" --dpkgopt=force-unsafe-io \
        "$1" "$2" "$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)" \
        </dev/null >>"$root.log" 2>&1 || fail "mmdebstrap failed; see $root.log"
}

# Releases are built on Debian 12, whose static C library restricts the order of a link: see relink.py.
# That of Debian unstable does not, and would hide a mistake. Only the static kvctl uses these archives.
use_released_libc() {
    local libraries=usr/lib/aarch64-linux-gnu tools=/usr/libexec/swift/bin
    bootstrap bookworm "$1/bookworm" --variant=extract --arch=arm64 --include=libc6-dev
    mv "$1/bookworm/$libraries"/lib{c,m}.a "$1/sysroot/$libraries"
    rm -r "$1/bookworm"
    chroot "$1" $tools/clang -target aarch64-linux-gnu -O2 -c -x c - -o /tmp/newer-glibc.o \
        <"$(dirname "${BASH_SOURCE[0]}")/newer-glibc.c"
    chroot "$1" $tools/llvm-ar r "/sysroot/$libraries/libc.a" /tmp/newer-glibc.o
}

root_make() {
    local libraries=liblz4-dev,libjemalloc-dev,zlib1g-dev,libyaml-dev,libcrypt-dev new=$root.new
    local tools=swiftlang,swiftlang-dev,git,pkgconf,lld,g++,qemu-user
    tools+=,python3,iproute2,procps,curl,openssl,xz-utils,bsdutils
    [ ! -e "$root" ] || fail "$root already exists"
    rm -rf --one-file-system "$new" "$root.log"
    mkdir -p "$new"
    apt-config dump Acquire::http Acquire::https Acquire::Check-Date Acquire::Check-Valid-Until >"$root.apt.conf"
    # swiftlang has the modules of the standard library. Its dependencies would add a second compiler.
    bootstrap sid "$new" --variant=apt --include="$tools,$libraries" --customize-hook="
        chroot \"\$1\" sh -ec 'dpkg --add-architecture arm64; apt-get update; apt-get download swiftlang:arm64'"
    bootstrap sid "$new/sysroot" --variant=extract --arch=arm64 \
        --include="base-files,libswiftlang,libc6-dev,libstdc++-15-dev,libgcc-15-dev,$libraries"
    dpkg-deb --fsys-tarfile "$new"/swiftlang_*_arm64.deb |
        tar --extract --keep-directory-symlink --exclude=bin --directory "$new/sysroot"
    rm "$new"/swiftlang_*_arm64.deb
    # Debian omits this library. Tests that import Foundation link it, but ours use nothing of it.
    echo '!<arch>' >"$new/sysroot/usr/libexec/swift/lib/swift/linux/lib_Testing_Foundation.a"
    ln -s ../libexec/swift/lib/swift_static "$new/sysroot/usr/lib"
    use_released_libc "$new"
    # With these, arm64 programs need no environment variable to find their libraries.
    ln -s /sysroot/usr/lib/{ld-linux-aarch64.so.1,aarch64-linux-gnu} "$new/usr/lib"
    echo '127.0.0.1 localhost' >"$new/etc/hosts"
    mkdir "$new/source"
    mv "$new" "$root"
}

root_run() {
    # The header of an arm64 ELF program, and the bits of it that count.
    local magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
    local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
    # The mounts, the emulator and all processes end with their namespaces, and those with this shell.
    # shellcheck disable=SC2016  # The inner shell expands its arguments.
    setpriv --pdeathsig KILL unshare --map-root-user --mount --net --pid --kill-child bash -ec '
        mount --bind "$1" "$1"  # Otherwise nothing inside could create a mount namespace.
        mount --rbind /dev "$1/dev"
        mount --rbind /sys "$1/sys"
        mount -t proc proc "$1/proc"
        mount -t binfmt_misc binfmt_misc "$1/proc/sys/fs/binfmt_misc"
        printf %s "$2" >"$1/proc/sys/fs/binfmt_misc/register"
        chroot "$1" ip link set lo up
        chroot "$1" env -i -C /source HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin "${@:3}"
        exit  # This shell stays, to reap orphans.
    ' bash "$root" ":aarch64:M::$magic:$mask:$root/usr/bin/qemu-aarch64:PF" "$@"
}

"root_$2" "${@:3}"
