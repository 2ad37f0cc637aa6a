# Configuration of this member. The service reads it at its start, and ignores flags and environment
# variables. The names are the flags of holdfastd; `man holdfastd` lists all of them.
#
# The pages that are named here are in /usr/share/doc/holdfast, or in share/doc/holdfast below
# another prefix. runbook.md says what to do when something is wrong.
#
# Without changes, this is a cluster with a single member, which only this machine can reach. For
# a larger cluster, change the lines marked [cluster] on every machine BEFORE the first start. It
# decides for good which cluster the data directory belongs to.

# This member's own name in initial-cluster. [cluster]
name: default

# Log and keys. Put them on a fast SSD: each write waits until it is on the disk.
data-dir: /var/lib/holdfast/data

# Where clients are served, and the addresses that they are told: http://10.0.0.1:2379. [cluster]
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379

# The same between members: http://10.0.0.1:2380. [cluster]
listen-peer-urls: http://localhost:2380
initial-advertise-peer-urls: http://localhost:2380

# All first members, the same text on each of them. [cluster]
#initial-cluster: n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380

# A text of your own, the same on all members. It keeps two clusters apart if one is given the
# addresses of the other by mistake. [cluster]
#initial-cluster-token: my-cluster

# TLS for clients and between members: security.md. The addresses above then begin with https://.
# The user holdfast must be able to read the files. They are read again when they change.
#cert-file: /etc/holdfast/server.crt
#key-file: /etc/holdfast/server.key
#trusted-ca-file: /etc/holdfast/ca.crt
#client-cert-auth: true
#peer-cert-file: /etc/holdfast/member.crt
#peer-key-file: /etc/holdfast/member.key
#peer-trusted-ca-file: /etc/holdfast/ca.crt
#peer-client-cert-auth: true

# How much history is kept, for watches and for reads of older revisions. Without a limit, the store
# would grow with every change.
auto-compaction-retention: 24h

# Puts are refused when the keys fill this much of the disk. A full disk would stop the member.
# A member that was away for long, or repairs itself, needs room for the keys twice. Above half of the
# disk, you then have to enlarge the disk or replace the member: runbook.md, HoldfastSnapshotsFail.
# With 40%, members get by without your help.
quota-backend-bytes: 80%

# Keeps every change outside the cluster: recovery.md. Without it, what is deleted by mistake is
# lost. Set the same on all members. A folder must be /srv/backup: the service can write to no other.
# It belongs to the user holdfast, and is the same on all machines, for example over NFS.
#backup-repository: s3://bucket/prefix

# Encrypts and signs what is kept there. `holdfastctl backup init` makes the file: backup.md.
#backup-keys: /etc/holdfast/members.keys

# An additional address with health and metrics alone, for monitoring that must not reach the keys.
#listen-metrics-urls: http://10.0.0.1:2381

# In milliseconds, the same on all members. If members are more than 50 ms apart, set the first to
# about one round trip, and the second to ten times that.
#heartbeat-interval: 100
#election-timeout: 1000

# debug, info, warn or error. `journalctl -u holdfast` shows the log.
#log-level: info

# Encrypts the data directory: security.md. Set it before the first start.
#encryption-key: file:/etc/holdfast/key

# Records who called what: security.md. Takes journald, syslog, or a file below /var/log/holdfast.
#audit-log: /var/log/holdfast/audit.log
