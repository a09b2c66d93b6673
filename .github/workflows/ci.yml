name: CI

on:
  push:
    branches: [main]
    tags: ['v[0-9]+.[0-9]+.[0-9]+']
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: swift:6.3-bookworm
      # Tests create namespaces, and need a first process that reaps orphans.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  package:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      options: --init
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag matches Release.version
        run: grep -F "\"${GITHUB_REF_NAME#v}\"" Sources/Support/Release/Release.swift
      - run: Scripts/install-packages.sh python3=python3
      - run: Scripts/build-release.sh
      - run: Scripts/package.sh --bin .build-release --out dist
      - name: Make the archive, and name its SBOM
        run: |
          name=martlet-${GITHUB_REF_NAME#v}-linux-$(dpkg --print-architecture)
          # The other architecture has an SBOM of the same name.
          mv dist/martlet_*.cdx.json "dist/$name.cdx.json"
          Scripts/staging/stage.sh "$RUNNER_TEMP/$name" .build-release
          strip --strip-debug "$RUNNER_TEMP/$name"/bin/*
          install -D -m 644 Packaging/copyright "$RUNNER_TEMP/$name/share/doc/martlet/copyright"
          tar -C "$RUNNER_TEMP" -czf "dist/$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v6
        with:
          name: release-${{ runner.arch }}
          path: dist
          if-no-files-found: error

  # A job of its own, so that no build step has a token that can write.
  publish:
    needs: package
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: release-*
          merge-multiple: true
          path: dist
      - run: sha256sum martlet* >SHA256SUMS
        working-directory: dist
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          notes=$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/docs/guides/upgrades.md
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag \
            --title "Martlet ${GITHUB_REF_NAME#v}" --notes "Read the [upgrade notes]($notes) first."
