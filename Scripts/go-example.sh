#!/usr/bin/env bash
# Runs a go command on Examples/go, with the toolchain and the sources from `Scripts/test-tools.sh install go`.
#   Scripts/go-example.sh vet
# MARTLET_GO_SOURCE names another directory, such as one with a program from the manual.
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export GO111MODULE=off CGO_ENABLED=0 GOPATH=$PWD/.build/test-gopath
# Without modules, only code inside GOPATH can import a path with a major version.
ln -sfn "${MARTLET_GO_SOURCE:-$PWD/Examples/go}" "$GOPATH/src/hello"
exec .build/test-go/bin/go "$@" hello
