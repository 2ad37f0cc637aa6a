# A template for /etc/holdfast/holdfast.yaml, for a cluster that you configure by hand. `holdfastctl apply`
# generates that file and everything that it names instead; see docs/install.md#set-up-a-cluster.
#
# The keys are the flag names of holdfastd; see `man holdfastd`. The service reads the file at startup,
# and ignores flags and environment variables. The documents named here are in the parent directory.
#
# Edit the settings marked [cluster] on every machine before the first start, which permanently
# determines the cluster that the data directory belongs to.

# This member's name in initial-cluster. [cluster]
name: default

# Holds the log and the keys. Use a fast SSD, because every write waits for an fsync.
data-dir: /var/lib/holdfast/data

# The URLs to listen on for clients, and to advertise to them, such as https://10.0.0.1:2379. [cluster]
listen-client-urls: https://localhost:2379
advertise-client-urls: https://localhost:2379

# The same for peer traffic, such as https://10.0.0.1:2380. [cluster]
listen-peer-urls: https://localhost:2380
initial-advertise-peer-urls: https://localhost:2380

# The initial members. Must be identical on all of them. Delete it for a single member. [cluster]
initial-cluster: n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380,n3=https://10.0.0.3:2380

# Any string, identical on all members. It keeps two clusters apart if one is accidentally
# configured with the other's addresses. [cluster]
#initial-cluster-token: my-cluster

# Mutual TLS for clients and peers; see docs/security.md. To create a CA and the certificates, run this once:
#     holdfastctl certs certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root
# Then install each member's files, which it reloads when they change. On n1:
#     install -m 644 certs/ca.crt /etc/holdfast/ca.crt
#     install -m 644 certs/n1.crt /etc/holdfast/member.crt
#     install -m 640 -g holdfast certs/n1.key /etc/holdfast/member.key
cert-file: /etc/holdfast/member.crt
key-file: /etc/holdfast/member.key
trusted-ca-file: /etc/holdfast/ca.crt
client-cert-auth: true
peer-cert-file: /etc/holdfast/member.crt
peer-key-file: /etc/holdfast/member.key
peer-trusted-ca-file: /etc/holdfast/ca.crt
peer-client-cert-auth: true

# Enables authentication before the first client is served. Administer the cluster with certs/root.crt,
# or with `sudo holdfastctl` on a member.
require-auth: true

# Continuously archives every change outside the cluster, encrypted and signed; see docs/backup.md. Use the
# same repository on all members. For a directory, use file:///srv/backup, the only one that the service
# can write to. It must be owned by the holdfast user and shared by all machines, for example over NFS.
# To create the keys, run this once:
#     holdfastctl backup init --repository s3://BUCKET/PREFIX --keys members.keys
# Then install them on each member:
#     install -m 640 -g holdfast members.keys /etc/holdfast/backup.keys
# To run without a backup, delete both settings. [cluster]
backup-repository: s3://BUCKET/PREFIX
backup-keys: /etc/holdfast/backup.keys

# How much history to retain for watches and reads at past revisions. Without compaction, the store
# grows with every change.
auto-compaction-retention: 24h

# Puts are refused once the keys occupy this much of the disk, since a full disk would stop the member.
# A member that receives a snapshot, after a long outage or during a repair, needs space for two copies
# of the keys. If two do not fit, it deletes its stale copy once the other members form a quorum
# (docs/runbook.md#holdfastsnapshotsfail). Set the quota to 40% to ensure that two always fit.
quota-backend-bytes: 80%

# An extra listener for health and metrics only, for monitoring systems that must not access the keys.
#listen-metrics-urls: http://10.0.0.1:2381

# In milliseconds, and identical on all members. If members are more than 50 ms apart, set the
# heartbeat interval to about one round trip, and the election timeout to ten times that.
#heartbeat-interval: 100
#election-timeout: 1000

# debug, info, warn or error. View the log with `journalctl -u holdfast`.
#log-level: info

# Encrypts the data directory; see docs/security.md#encryption-at-rest. Set it before the first start.
#encryption-key: file:/etc/holdfast/key

# The audit log; see docs/security.md. Accepts journald, syslog, or a file under /var/log/holdfast.
#audit-log: /var/log/holdfast/audit.log
