# Local hooks only: they use the tools in .venv, and download nothing.
default_install_hook_types: [pre-commit]
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        language: system
        entry: .venv/bin/ruff check --force-exclude
        types_or: [python, pyi]
      - id: ruff-format
        name: ruff format
        language: system
        entry: .venv/bin/ruff format --check --force-exclude
        types_or: [python, pyi]
      - id: mypy
        name: mypy (whole package)
        language: system
        entry: .venv/bin/mypy
        types_or: [python, pyi]
        pass_filenames: false
      - id: layers
        name: import-linter (the rooms)
        language: system
        entry: .venv/bin/lint-imports
        files: ^(peerd/.*\.py|pyproject\.toml)$
        pass_filenames: false
      - id: generated-code
        name: peerd/api matches api/*.proto
        language: system
        entry: .venv/bin/python api/generate.py --check peerd/api
        files: ^(api|peerd/api)/
        pass_filenames: false
