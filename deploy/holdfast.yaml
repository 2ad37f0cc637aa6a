# Configuration for this member. The service reads it at startup, and ignores flags and environment
# variables. The keys are the flag names of holdfastd; see `man holdfastd` for the full list.
#
# The documents referred to below are in /usr/share/doc/holdfast, or in share/doc/holdfast under
# your installation prefix. For troubleshooting, see runbook.md.
#
# `holdfastctl apply` writes a complete replacement for this file; see how-to/set-up-a-cluster.md. Otherwise,
# edit the settings marked [cluster] on every machine. The service refuses to start until you have,
# because its first start permanently determines the cluster that the data directory belongs to. For
# a single member that only this machine can reach, just delete the setting initial-cluster.

# This member's name in initial-cluster. [cluster]
name: default

# Holds the log and the keys. Use a fast SSD, because every write waits for an fsync.
data-dir: /var/lib/holdfast/data

# The URLs to listen on for clients, and to advertise to them, such as http://10.0.0.1:2379. [cluster]
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379

# The same for peer traffic, such as http://10.0.0.1:2380. [cluster]
listen-peer-urls: http://localhost:2380
initial-advertise-peer-urls: http://localhost:2380

# The initial members. Must be identical on all of them. [cluster]
initial-cluster: n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380

# Any string, identical on all members. It keeps two clusters apart if one is accidentally
# configured with the other's addresses. [cluster]
#initial-cluster-token: my-cluster

# TLS for clients and peers; see security.md. The URLs above must then start with https://.
# The files must be readable by the holdfast user, and are reloaded when they change.
#cert-file: /etc/holdfast/server.crt
#key-file: /etc/holdfast/server.key
#trusted-ca-file: /etc/holdfast/ca.crt
#client-cert-auth: true
#peer-cert-file: /etc/holdfast/member.crt
#peer-key-file: /etc/holdfast/member.key
#peer-trusted-ca-file: /etc/holdfast/ca.crt
#peer-client-cert-auth: true

# How much history to retain for watches and reads at past revisions. Without compaction, the store
# grows with every change.
auto-compaction-retention: 24h

# Puts are refused once the keys occupy this much of the disk, since a full disk would stop the member.
# A member that receives a snapshot, after a long outage or during a repair, needs space for two copies
# of the keys. If two do not fit, it deletes its stale copy once the other members form a quorum
# (HoldfastSnapshotsFail in runbook.md). Set the quota to 40% to ensure that two always fit.
quota-backend-bytes: 80%

# Continuously archives every change outside the cluster; see recovery.md. Without it, accidentally
# deleted data cannot be recovered. Use the same value on all members. For a directory, use /srv/backup,
# the only one that the service can write to. It must be owned by the holdfast user and shared by all
# machines, for example over NFS.
#backup-repository: s3://bucket/prefix

# Encrypts and signs the archive. Create the file with `holdfastctl backup init`; see backup.md.
#backup-keys: /etc/holdfast/backup.keys

# An extra listener for health and metrics only, for monitoring systems that must not access the keys.
#listen-metrics-urls: http://10.0.0.1:2381

# In milliseconds, and identical on all members. If members are more than 50 ms apart, set the
# heartbeat interval to about one round trip, and the election timeout to ten times that.
#heartbeat-interval: 100
#election-timeout: 1000

# debug, info, warn or error. View the log with `journalctl -u holdfast`.
#log-level: info

# Encrypts the data directory; see security.md. Set it before the first start.
#encryption-key: file:/etc/holdfast/key

# The audit log; see security.md. Accepts journald, syslog, or a file under /var/log/holdfast.
#audit-log: /var/log/holdfast/audit.log
