# SPDX-License-Identifier: PostgreSQL
name: Tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    container:
      image: debian:12
      # The tests need namespaces, mounts and loop devices, and a process 1 that reaps killed servers.
      options: --privileged --init --volume /dev:/dev
    steps:
      - name: Install what the next steps need
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the linters and the mixed-version test need the earlier releases
          persist-credentials: false
      - name: Install micromamba, for the PostgreSQL versions that Debian 12 lacks
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: scripts/toolchain
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs
          path: build/log
