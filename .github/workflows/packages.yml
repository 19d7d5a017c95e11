# SPDX-License-Identifier: PostgreSQL
#
# Builds an unsigned apt repository for each supported release of Debian. It publishes nothing.
name: Packages

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        debian: [12, 13]
    container: debian:${{ matrix.debian }}
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - name: Install git, because a release is built from a clone
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: scripts/toolchain
      - run: apt-get build-dep -y .
      - run: scripts/release /srv/pg_ha
      - uses: actions/upload-artifact@v4
        with:
          name: pg_ha-debian-${{ matrix.debian }}
          path: /srv/pg_ha
          if-no-files-found: error
