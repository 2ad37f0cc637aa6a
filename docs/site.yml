# The settings of the documentation site. `make docs` (tools/make/site) builds it.
site_name: Holdfast
site_description: A replicated key-value store with the etcd v3 API
docs_dir: pages
site_dir: html
use_directory_urls: false
theme:
  name: material
  font: false          # nothing is fetched from elsewhere
  features: [navigation.sections, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
extra_css: [docs/site.css]
plugins: [search]
markdown_extensions: [tables, fenced_code, sane_lists, toc: {permalink: true}]
nav:
  - Overview: README.md
  - Contents: docs/README.md
  - First steps:
      - Getting started: docs/getting-started.md
      - 快速入门: docs/getting-started.zh.md
      - Plan: docs/plan.md
      - Install and set up: docs/install.md
      - Kubernetes: docs/kubernetes.md
      - Migrate: docs/moving-from-etcd.md
  - Operations:
      - Configure: docs/configuration.md
      - Secure: docs/security.md
      - Operate and upgrade: docs/operations.md
      - Monitor: docs/monitoring.md
      - Usage and quotas: docs/usage.md
      - Runbook: docs/runbook.md
  - Backup and recovery:
      - Back up: docs/backup.md
      - Undo: docs/undo.md
      - Restore: docs/recovery.md
      - Standbys and failover: docs/failover.md
  - Applications:
      - API: docs/api.md
      - Examples: examples/api/README.md
      - Recipes: examples/recipes/README.md
      - Example application: examples/forum/README.md
      - 论坛示例: examples/forum/README.zh.md
  - Reference:
      - holdfastd: reference/holdfastd.md
      - holdfastctl: reference/holdfastctl.md
      - holdfast-bench: reference/holdfast-bench.md
      - Compatibility with etcd: docs/compatibility.md
      - Limits: docs/limits.md
      - Performance: docs/performance.md
      - Changelog: CHANGELOG.md
      - Reporting a vulnerability: SECURITY.md
  - Internals:
      - Contributing: CONTRIBUTING.md
      - Releasing: docs/internals/releasing.md
      - Architecture: ARCHITECTURE.md
      - Decisions: docs/internals/decisions.md
      - Invariants: docs/internals/invariants.md
      - Consensus: docs/internals/consensus.md
      - Storage: docs/internals/storage.md
      - Formats: docs/internals/formats.md
      - The node: docs/internals/node.md
      - The lifecycle of a node: docs/internals/lifecycle.md
      - API internals: docs/internals/api-internals.md
      - Resource bounds: docs/internals/limits.md
      - Threats to the repository: docs/internals/repository-threats.md
      - Terms in the code: docs/internals/glossary.md
      - Benchmarks: docs/internals/benchmarks.md
      - Testing: docs/internals/testing.md
      - Jepsen-style testing: docs/internals/jepsen.md
      - Known etcd bugs: docs/internals/etcd-bugs.md
      - Mutants: docs/internals/mutants.md
      - Coverage of raft/: docs/internals/coverage-raft.md
