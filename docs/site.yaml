# Zensical's configuration. build_site.py adds the navigation, from README.md in this folder.
site_name: peerd
docs_dir: pages
extra_css: [docs/site.css]
theme:
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
# Only what GitHub's Markdown has too.
markdown_extensions:
  - tables
  - pymdownx.superfences
  - toc: {permalink: true}
