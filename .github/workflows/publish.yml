# SPDX-License-Identifier: PostgreSQL
#
# Publishes a tagged release on GitHub Pages. docs/publishing.md names the variable and the secret that it needs.
name: Publish

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:12
      # The checks boot hosts and containers, whose overlay file systems cannot lie on another one.
      options: --privileged --init --volume /var/tmp --volume /var/chroot
    steps:
      - run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git gnupg
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: scripts/toolchain
      - run: printenv KEY | gpg --batch --import
        env:
          KEY: ${{ secrets.PUBLISH_KEY }}
      - run: scripts/publish --key "$(gpg -K --with-colons | grep -m 1 ^fpr | cut -d ':' -f 10)" --url "$URL" /srv/site
        env:
          URL: ${{ vars.PUBLISH_URL }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: /srv/site

  deploy:
    needs: build
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
