#!/usr/bin/env bash
# Prints the directory that holds the Swift toolchain's bin and lib. It asks the compiler, because the
# commands on PATH can be proxies, as with swiftly.
set -euo pipefail

swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p'
