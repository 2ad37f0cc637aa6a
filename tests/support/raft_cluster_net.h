/* raft_cluster_net.h: internals shared by the raft_cluster files. */
#ifndef TESTS_SUPPORT_RAFT_CLUSTER_NET_H
#define TESTS_SUPPORT_RAFT_CLUSTER_NET_H

#include "tests/support/raft_cluster.h"

void cluster_schedule(struct cluster *c, struct cluster_event event);
struct cluster_event cluster_pop(struct cluster *c);

void cluster_send(struct cluster *c, const struct raft_msg *msg);
void cluster_message_done(struct raft_msg *msg);

/* Starts the write that a ready requests. */
void cluster_write(struct cluster *c, struct cluster_node *n, const struct raft_ready *ready);

/* Completes the writes up to seq, and randomly some later ones. Returns the seq of the newest, or 0
 * if none was pending. */
uint64_t cluster_writes_complete(struct cluster *c, struct cluster_node *n, uint64_t seq);

/* Simulates a crash: only a random prefix of the writes in flight reaches the disk. */
void cluster_writes_lose(struct cluster *c, struct cluster_node *n);

/* Completes all writes in flight immediately. */
uint64_t cluster_writes_finish(struct cluster_node *n);

void cluster_disk_append(struct cluster_disk *disk, const struct raft_entry *entry);
void cluster_disk_truncate(struct cluster_disk *disk, uint64_t last);
void cluster_disk_forget_overwritten(struct cluster_disk *disk);
void cluster_disk_free(struct cluster_disk *disk);

/* ---- raft_cluster_witness.c ---- */

void cluster_witness_ask(struct cluster *c, struct cluster_node *n,
                         const struct raft_witness_ask *ask);
void cluster_on_witness_request(struct cluster *c, struct cluster_event event);
void cluster_on_witness_response(struct cluster *c, const struct cluster_event *event);

/* ---- raft_cluster_snapshot.c ---- */

void cluster_snapshot_begin(struct cluster *c, struct cluster_node *n, uint64_t to);
void cluster_on_snapshot(struct cluster *c, const struct cluster_snapshot *snapshot);
void cluster_on_snapshot_sent(struct cluster *c, struct cluster_node *n,
                              const struct cluster_snapshot *snapshot);
uint64_t cluster_hash_at(const struct cluster *c, uint64_t index);

/* Creates an entry whose bytes start with `value`. */
struct raft_entry cluster_entry_new(struct raft_pos pos, enum raft_entry_type type, uint64_t value,
                                    uint32_t size_bytes);
uint64_t cluster_extend_hash(uint64_t hash, const struct raft_entry *entry);
bool cluster_chance(struct cluster *c, uint32_t permille);

#endif
