apiVersion: v2
name: holdfast
description: A Raft key-value store with the etcd API, which heals and restores itself without an operator
type: application
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.27.0-0"
keywords: [etcd, raft, key-value, database]
