apiVersion: v2
name: holdfast
description: A Raft key-value store with the etcd API, which heals and restores itself without an operator
type: application
version: 1.0.0-rc.2
appVersion: "1.0.0-rc.2"
kubeVersion: ">=1.27.0-0"
keywords: [etcd, raft, key-value, database]
