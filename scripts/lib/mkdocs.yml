# SPDX-License-Identifier: PostgreSQL
#
# The settings of scripts/manual. manual.py adds the release, the navigation, and the files outside docs.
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
plugins: [] # theme/search.js replaces the plugin "search", which cannot find a phrase
extra_css: [site.css]
extra_javascript: [menu.js, search.js]
markdown_extensions:
  - pymdownx.highlight:
      pygments_lang_class: true
  - pymdownx.superfences
  - sane_lists
  - toc:
      permalink: true
      toc_depth: 3
