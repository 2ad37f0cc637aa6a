/* requests.h: builds requests from the arguments and flags of put, get and del, which txn also uses
 * for its input lines, and resolves member arguments.
 *
 * Owner:    requests point into the arguments, except for the range end, which the caller owns. */
#ifndef TOOLS_CTL_ETCD_REQUESTS_H
#define TOOLS_CTL_ETCD_REQUESTS_H

#include "tools/ctl/cli/run.h"

struct ctl_put_request {
    Etcdserverpb__PutRequest request;
    bool wants_input; /* the value must still be read from standard input */
};

struct ctl_get_request {
    Etcdserverpb__RangeRequest request;
    uint8_t *range_end; /* owned: the caller frees it */
};

struct ctl_del_request {
    Etcdserverpb__DeleteRangeRequest request;
    uint8_t *range_end; /* owned: the caller frees it */
};

bool ctl_put_parse(const struct ctl_args *args, struct ctl_put_request *ret_put,
                   struct ctl_error *ret_error) MUST_USE;
bool ctl_get_parse(const struct ctl_args *args, struct ctl_get_request *ret_get,
                   struct ctl_error *ret_error) MUST_USE;
bool ctl_del_parse(const struct ctl_args *args, struct ctl_del_request *ret_del,
                   struct ctl_error *ret_error) MUST_USE;

/* "l" (linearizable) sets *ret_serializable to false, "s" (serializable) to true. */
bool ctl_consistency_parse(struct slice text, bool *ret_serializable, struct ctl_error *ret_error)
    MUST_USE;

/* Parses KEY [RANGE_END] with the flags --prefix and --from-key. The caller owns `*ret_owned`,
 * which may be NULL. */
bool ctl_range_parse(const struct ctl_args *args, bool prefix, bool from_key,
                     ProtobufCBinaryData *ret_key, ProtobufCBinaryData *ret_range_end,
                     uint8_t **ret_owned, struct ctl_error *ret_error) MUST_USE;

/* Parses a member ID, or looks it up by name. */
bool ctl_member_resolve(const struct ctl *ctl, const char *text, uint64_t *ret_id,
                        struct ctl_error *ret_error) MUST_USE;

#endif
