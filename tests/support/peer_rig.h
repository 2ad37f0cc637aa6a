/* peer_rig.h: runs the peer nets of several members on one loop and records their handler calls.
 *
 * Sockets are real (loopback, ephemeral ports). Tests wait for events, never for a fixed time. A
 * wait fails the test after PEER_RIG_TIMEOUT_MS. */
#ifndef TESTS_SUPPORT_PEER_RIG_H
#define TESTS_SUPPORT_PEER_RIG_H

#include "rpc/loop/loop.h"
#include "rpc/peer/peer.h"

enum { PEER_RIG_NODES_MAX = 3, PEER_RIG_TIMEOUT_MS = 60000, PEER_RIG_TEXT_BYTES = 600 };

struct peer_rig;

struct peer_rig_node {
    struct peer_rig *rig;
    uint64_t id;
    struct peer_net *net; /* NULL: closed */
    struct io_addr addr;  /* listen address; kept across a restart */
    struct peer_options options;
    const char *refuse; /* what on_hello returns */
    enum peer_rejection refuse_why;

    uint32_t hellos;
    uint32_t links_up;
    uint32_t links_down;
    uint32_t deaths;
    uint32_t refusals;
    enum peer_rejection refused_as;
    char refused_why[PEER_RIG_TEXT_BYTES];
    uint32_t link_errors;
    uint64_t link_error_member; /* from the last link error */
    char link_error_why[PEER_RIG_TEXT_BYTES];
    uint32_t raft_count;
    struct raft_msg raft; /* the last message; its entries are no longer valid */
    struct block *kept;   /* block of the last append with entries; holds a reference */
    struct slice kept_entry;
    uint64_t entry_bytes;
    uint32_t forwards;
    uint64_t forward_id;
    char forward_command[PEER_RIG_TEXT_BYTES];
    uint32_t forwards_refused;
    uint64_t forward_term;
    Holdfastpb__ForwardRefused__Reason forward_why;
    uint32_t bootstraps;
    char bootstrap[PEER_RIG_TEXT_BYTES];
    size_t bootstrap_bytes;
    uint32_t queries;
    Holdfastpb__ForwardQuery query;
    uint32_t query_results;
    Holdfastpb__ForwardQueryResult query_result;
    uint32_t rpc_requests;
    uint64_t rpc_id;
    char rpc_request[PEER_RIG_TEXT_BYTES];
    uint32_t rpc_responses;
    uint64_t rpc_index;
    char rpc_response[PEER_RIG_TEXT_BYTES]; /* the error followed by the response */
    int lease_rpcs;
    Holdfastpb__LeaseRpc lease_rpc;
    int lease_responses;
    Holdfastpb__LeaseResponse lease_response;
    uint32_t chunks;
    uint64_t chunk_bytes;
    struct peer_snapshot_chunk chunk; /* the last chunk; its bytes are no longer valid */
    uint32_t acks;
    Holdfastpb__SnapshotAck ack;
    uint32_t hello_urls;      /* from the last Hello */
    const char *add_on_hello; /* if set, on_hello adds the sender with this URL */
    bool remove_in_handler;   /* on_raft removes the sender */
    bool close_in_handler;    /* on_raft closes the net */
    bool refuse_messages;     /* on_raft and on_bootstrap reject messages as invalid */
};

struct peer_rig {
    struct loop *loop;
    struct io *io;
    struct peer_rig_node nodes[PEER_RIG_NODES_MAX];
    bool (*until)(struct peer_rig *rig);
    struct timer timeout;
    bool timed_out;
};

/* Initializes the nodes of cluster 7, with IDs starting at 1, but does not open them. */
void peer_rig_open(struct peer_rig *rig);
/* Closes all nets and the loop. */
void peer_rig_close(struct peer_rig *rig);

/* Opens the node. `run_id` identifies it in its Hello; a different value simulates a restart. */
void peer_rig_node_open(struct peer_rig_node *n, uint8_t run_id);
void peer_rig_node_close(struct peer_rig_node *n);

/* Adds node b to node a, which then dials it. */
void peer_rig_add(struct peer_rig_node *a, const struct peer_rig_node *b);

/* Runs the loop until `until` holds after a turn. */
void peer_rig_run(struct peer_rig *rig, bool (*until)(struct peer_rig *rig));

/* A raw connection to a node, for sending bytes that a peer net never would. */
struct peer_rig_raw {
    struct peer_rig *rig;
    int fd; /* negative: not connected */
    bool sending;
    struct io_ref recv_ref;
    bool ended;
    size_t size;
    uint8_t received[4096];
};

void peer_rig_raw_open(struct peer_rig_raw *raw, struct peer_rig_node *n);
void peer_rig_raw_send(struct peer_rig_raw *raw, struct slice bytes);
/* Runs until the node has closed the connection. */
void peer_rig_raw_wait_end(struct peer_rig_raw *raw);
/* Runs until `size` bytes have been received. */
void peer_rig_raw_wait_bytes(struct peer_rig_raw *raw, size_t size);
void peer_rig_raw_close(struct peer_rig_raw *raw);

#endif
