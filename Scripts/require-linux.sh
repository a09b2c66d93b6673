#!/bin/sh
# Fails on other systems, before a build that cannot succeed.
[ "$(uname -s)" != Linux ] || exit 0
echo "Martlet's programs build and run on Linux only, and this is $(uname -s); use a Linux VM or container" >&2
exit 2
