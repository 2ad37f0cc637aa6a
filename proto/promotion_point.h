/* promotion_point.h: the end of the promoted standby's log, the starting point of the new
 * cluster (server/standby/promotion.h). It is saved with the role and sent to the rest of
 * the group. A plain value. */
#ifndef PROTO_PROMOTION_POINT_H
#define PROTO_PROMOTION_POINT_H

#include "raft/types.h"

enum { PROMOTION_HASHES_MAX = 512 };

struct promotion_point {
    struct raft_pos pos;
    uint32_t hash_count;
    uint64_t hashes[PROMOTION_HASHES_MAX]; /* [i]: the state hash after entry pos.index - i */
};

#endif
