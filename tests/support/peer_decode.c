#include "tests/support/peer_decode.h"

bool peer_decode_all(struct slice head, struct slice attachment, struct arena *a)
{
    arena_reset(a);
    Holdfastpb__PeerMessage *m = peer_decode(head, a);
    if (!m || !peer_message_is_valid(m, attachment))
        return false;
    struct raft_msg msg;
    struct peer_hello hello;
    struct peer_forward forward;
    struct peer_snapshot_chunk chunk;
    struct peer_join_query query;
    struct peer_join_response response;
    switch (m->message_case) {
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_RAFT:
        return peer_decode_raft(m->raft, NULL, attachment, a, &msg);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_HELLO:
        return peer_decode_hello(m->hello, &hello);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_FORWARD:
        return peer_decode_forward(m->forward, attachment, &forward);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_SNAPSHOT_CHUNK:
        return peer_decode_snapshot_chunk(m->snapshot_chunk, NULL, attachment, &chunk);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_QUERY:
        return peer_decode_join_query(m->join_query, &query);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_RESPONSE:
        return peer_decode_join_response(m->join_response, &response);
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_LOG_QUERY:
        return peer_decode_log_query(m->log_query, &(struct peer_log_query){ 0 });
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_PING:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_LOG_RESPONSE:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_FORWARD_QUERY:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_FORWARD_QUERY_RESULT:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_RPC_REQUEST:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_RPC_RESPONSE:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_LEASE_RPC:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_LEASE_RESPONSE:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_FORWARD_REFUSED:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_SNAPSHOT_ACK:
        return true;
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE_BOOTSTRAP:
    case HOLDFASTPB__PEER_MESSAGE__MESSAGE__NOT_SET:
    case _HOLDFASTPB__PEER_MESSAGE__MESSAGE__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}
