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
  - Tutorials:
      - Getting started: docs/getting-started.md
      - 快速入门: docs/getting-started.zh.md
      - API: docs/api.md
      - Recipes: examples/recipes/README.md
      - Example application: examples/forum/README.md
      - 论坛示例: examples/forum/README.zh.md
  - How-to guides:
      - Installing: docs/install.md
      - Set up a cluster: docs/how-to/set-up-a-cluster.md
      - Running on Kubernetes: docs/kubernetes.md
      - kubeadm: docs/kubeadm.md
      - Migrating from etcd: docs/moving-from-etcd.md
      - Migrate a live etcd cluster: docs/how-to/migrate-a-live-cluster.md
      - Moving from Bitnami's chart: docs/moving-from-bitnami.md
      - Sizing: docs/sizing.md
      - Monitoring: docs/monitoring.md
      - Usage and quotas: docs/usage.md
      - Securing a cluster: docs/security.md
      - Add an application: docs/how-to/add-an-application.md
      - Renew a certificate: docs/how-to/renew-certificates.md
      - Revoke a certificate: docs/how-to/revoke-a-certificate.md
      - Rotate the CA or the backup keys: docs/how-to/rotate-the-ca-and-keys.md
      - Recover the operator's directory: docs/how-to/recover-the-operators-directory.md
      - Issue JWTs: docs/how-to/issue-jwts.md
      - Operations: docs/operations.md
      - Add or remove a member: docs/how-to/change-the-members.md
      - Replace a member: docs/how-to/replace-a-member.md
      - Upgrade or restart: docs/how-to/upgrade.md
      - Upgrade from 1.0.0-rc.1: docs/upgrade-from-rc1.md
      - Runbook: docs/runbook.md
      - Diagnose a cluster: docs/how-to/diagnose-a-cluster.md
      - Recover from quorum loss: docs/how-to/recover-from-quorum-loss.md
      - Backups: docs/backup.md
      - Object stores: docs/object-stores.md
      - Bulk changes and alerts: docs/incidents.md
      - Test and prune the backup: docs/how-to/verify-backups.md
      - Protect the backup: docs/how-to/protect-the-backup.md
      - Automatic restore: docs/automatic-restore.md
      - Undo an incident: docs/how-to/undo-an-incident.md
      - Undelete a Kubernetes namespace: docs/kubernetes-undelete.md
      - Restore a lost cluster: docs/how-to/restore-a-lost-cluster.md
      - Recover from ransomware: docs/how-to/recover-from-ransomware.md
      - Restore a snapshot: docs/how-to/restore-a-snapshot.md
      - Roll a cluster back: docs/how-to/roll-back-a-cluster.md
      - Set up a witness: docs/how-to/set-up-a-witness.md
      - Disaster recovery: docs/recovery.md
      - Set up standbys: docs/how-to/set-up-standbys.md
      - Fail over: docs/how-to/fail-over.md
      - Fail back: docs/how-to/fail-back.md
      - Switch over: docs/how-to/switch-over.md
      - Reporting a vulnerability: SECURITY.md
  - Reference:
      - Configuration: docs/configuration.md
      - holdfastd: reference/holdfastd.md
      - holdfastctl: reference/holdfastctl.md
      - holdfast-bench: reference/holdfast-bench.md
      - C client library: docs/c-library.md
      - Compatibility with etcd: docs/compatibility.md
      - Limits: docs/limits.md
      - The lifecycle of a node: docs/lifecycle.md
      - Glossary: docs/glossary.md
      - Changelog: CHANGELOG.md
  - Explanation:
      - Concepts: docs/concepts.md
      - Choosing a topology: docs/topologies.md
      - Threat model: docs/threat-model.md
      - Performance: docs/performance.md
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
