# SPDX-License-Identifier: PostgreSQL
#
# The settings of scripts/manual. manual.py adds the navigation, and the files outside docs.
site_name: pg_ha
docs_dir: ../../docs
use_directory_urls: false
hooks: [manual.py]
theme:
  name: material
  custom_dir: theme
  font: false # the default fonts come from another host
  icon:
    logo: material/database-sync
  features: [content.code.copy, navigation.top, search.highlight]
plugins:
  # A reader finds pg_ha.lease_duration by its whole name, and by lease_duration.
  - search:
      separator: '[\s\-.,:;=/()]+'
markdown_extensions:
  - pymdownx.superfences
  - sane_lists
  - toc:
      permalink: true
      toc_depth: 3
