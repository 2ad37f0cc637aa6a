/* etcd_error.h: the errors that clients see, with etcd's codes and messages. Clients match on the
 * message text (etcd: api/v3rpc/rpctypes/error.go), and so do members (etcd_error_of_text). */
#ifndef PROTO_ETCD_ERROR_H
#define PROTO_ETCD_ERROR_H

#include "base/slice.h"
#include "proto/grpc_status.h"

#define ETCD_REDIRECT_TEXT "there is no connection available"

#define ETCD_ERRORS(X)                                                                            \
    X(ETCD_OK, GRPC_OK, "")                                                                       \
    X(ETCD_E_EMPTY_KEY, GRPC_INVALID_ARGUMENT, "etcdserver: key is not provided")                 \
    X(ETCD_E_KEY_NOT_FOUND, GRPC_INVALID_ARGUMENT, "etcdserver: key not found")                   \
    X(ETCD_E_VALUE_PROVIDED, GRPC_INVALID_ARGUMENT, "etcdserver: value is provided")              \
    X(ETCD_E_LEASE_PROVIDED, GRPC_INVALID_ARGUMENT, "etcdserver: lease is provided")              \
    X(ETCD_E_TOO_MANY_OPS, GRPC_INVALID_ARGUMENT,                                                 \
      "etcdserver: too many operations in txn request")                                           \
    X(ETCD_E_DUPLICATE_KEY, GRPC_INVALID_ARGUMENT,                                                \
      "etcdserver: duplicate key given in txn request")                                           \
    X(ETCD_E_SORT_OPTION, GRPC_INVALID_ARGUMENT, "etcdserver: invalid sort option")               \
    X(ETCD_E_STREAM_SORT, GRPC_UNIMPLEMENTED, "RangeStream does not support custom sort orders")  \
    X(ETCD_E_STREAM_FILTER, GRPC_UNIMPLEMENTED, "RangeStream does not support revision filters")  \
    X(ETCD_E_COMPACTED, GRPC_OUT_OF_RANGE,                                                        \
      "etcdserver: mvcc: required revision has been compacted")                                   \
    X(ETCD_E_FUTURE_REVISION, GRPC_OUT_OF_RANGE,                                                  \
      "etcdserver: mvcc: required revision is a future revision")                                 \
    X(ETCD_E_NO_SPACE, GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")      \
    X(ETCD_E_LEASE_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: requested lease not found")            \
    X(ETCD_E_LEASE_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists")          \
    X(ETCD_E_LEASE_TTL_TOO_LARGE, GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL")           \
    X(ETCD_E_REQUEST_TOO_LARGE, GRPC_INVALID_ARGUMENT, "etcdserver: request is too large")        \
    X(ETCD_E_TOO_MANY_REQUESTS, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests")         \
    X(ETCD_E_NO_LEADER, GRPC_UNAVAILABLE, "etcdserver: no leader")                                \
    /* etcd's Go client repeats even a write after this text, so see server/api/redirect.h. */    \
    X(ETCD_E_REDIRECT, GRPC_UNAVAILABLE, ETCD_REDIRECT_TEXT)                                      \
    X(ETCD_E_STOPPED, GRPC_UNAVAILABLE, "etcdserver: server stopped")                             \
    X(ETCD_E_TIMEOUT, GRPC_UNAVAILABLE, "etcdserver: request timed out")                          \
    X(ETCD_E_TIMEOUT_LEADER, GRPC_UNAVAILABLE,                                                    \
      "etcdserver: request timed out, possibly due to previous leader failure")                   \
    X(ETCD_E_TIMEOUT_TRANSFER, GRPC_UNAVAILABLE,                                                  \
      "etcdserver: request timed out, leader transfer took too long")                             \
    X(ETCD_E_NOT_LEADER, GRPC_FAILED_PRECONDITION, "etcdserver: not leader")                      \
    X(ETCD_E_LEADER_CHANGED, GRPC_UNAVAILABLE, "etcdserver: leader changed")                      \
    X(ETCD_E_BAD_TRANSFEREE, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee")       \
    X(ETCD_E_UNHEALTHY, GRPC_UNAVAILABLE, "etcdserver: unhealthy cluster")                        \
    X(ETCD_E_MEMBER_EXIST, GRPC_FAILED_PRECONDITION, "etcdserver: member ID already exist")       \
    X(ETCD_E_PEER_URL_EXIST, GRPC_FAILED_PRECONDITION, "etcdserver: Peer URLs already exists")    \
    X(ETCD_E_MEMBER_BAD_URLS, GRPC_INVALID_ARGUMENT, "etcdserver: given member URLs are invalid") \
    X(ETCD_E_MEMBER_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: member not found")                    \
    X(ETCD_E_MEMBER_NOT_LEARNER, GRPC_FAILED_PRECONDITION,                                        \
      "etcdserver: can only promote a learner member")                                            \
    X(ETCD_E_LEARNER_NOT_READY, GRPC_FAILED_PRECONDITION,                                         \
      "etcdserver: can only promote a learner member which is in sync with leader")               \
    X(ETCD_E_TOO_MANY_LEARNERS, GRPC_FAILED_PRECONDITION,                                         \
      "etcdserver: too many learner members in cluster")                                          \
    X(ETCD_E_TOO_MANY_MEMBERS, GRPC_FAILED_PRECONDITION,                                          \
      "etcdserver: too many members in cluster")                                                  \
    X(ETCD_E_NOT_ENOUGH_STARTED, GRPC_FAILED_PRECONDITION,                                        \
      "etcdserver: re-configuration failed due to not enough started members")                    \
    X(ETCD_E_NOT_CAPABLE, GRPC_FAILED_PRECONDITION, "etcdserver: not capable")                    \
    X(ETCD_E_DOWNGRADE_FORMAT, GRPC_INVALID_ARGUMENT,                                             \
      "etcdserver: wrong downgrade target version format")                                        \
    X(ETCD_E_DOWNGRADE_TARGET, GRPC_INVALID_ARGUMENT,                                             \
      "etcdserver: invalid downgrade target version")                                             \
    X(ETCD_E_UNKNOWN_ACTION, GRPC_UNKNOWN, "etcdserver: unknown method")                          \
    X(ETCD_E_STANDBY, GRPC_UNAVAILABLE,                                                           \
      "holdfast: this is a standby: it serves only serializable reads and watches")               \
    X(ETCD_E_STANDBY_LOGIN, GRPC_UNAVAILABLE,                                                     \
      "holdfast: this is a standby: it cannot check passwords; use a client certificate, or the " \
      "control socket on its machine (`sudo holdfastctl` without --endpoints and --user)")        \
    X(ETCD_E_AUTH_UNKNOWN, GRPC_UNAVAILABLE,                                                      \
      "holdfast: this member has not loaded the cluster's authentication state yet")              \
    X(ETCD_E_NO_AUTH, GRPC_FAILED_PRECONDITION,                                                   \
      "holdfast: this standby or fork serves no clients, because authentication is disabled in "  \
      "its data and the backup may have been rolled back: enable authentication on the cluster, " \
      "restart with --standby-allow-no-auth, or use the control socket")                          \
    X(ETCD_E_MOVED, GRPC_UNAVAILABLE, "holdfast: this cluster is fenced")                         \
    X(ETCD_E_DISARM_FENCE, GRPC_FAILED_PRECONDITION,                                              \
      "holdfast: the MOVED alarm cannot be disarmed; run `holdfastctl unfence`")                  \
    X(ETCD_E_FORK, GRPC_FAILED_PRECONDITION,                                                      \
      "holdfast: this is a fork at a past point in time: it serves only reads and watches")       \
    X(ETCD_E_OLD_MEMBERS, GRPC_FAILED_PRECONDITION,                                               \
      "holdfast: a member is down or of an older version: see `holdfastctl upgrade`")             \
    X(ETCD_E_REPLACEMENT_PENDING, GRPC_FAILED_PRECONDITION,                                       \
      "holdfast: that member is part of a pending replacement; wait, or remove the learner")      \
    X(ETCD_E_MEMBER_BANNED, GRPC_FAILED_PRECONDITION,                                             \
      "holdfast: the member at that peer URL was removed, and must be added again")               \
    X(ETCD_E_MEMBER_UNARCHIVED, GRPC_FAILED_PRECONDITION,                                         \
      "holdfast: --if-empty=restore needs the previous membership change to be archived first; "  \
      "retry, or see `holdfastctl backup status`")                                                \
    X(ETCD_E_WITNESS_VOTERS, GRPC_FAILED_PRECONDITION,                                            \
      "holdfast: a witness needs an even number of voting members")                               \
    X(ETCD_E_SITE_ALONE, GRPC_FAILED_PRECONDITION,                                                \
      "holdfast: one site is running alone, and keeps its leader until the other is back")        \
    X(ETCD_E_WITNESS_UNWANTED, GRPC_FAILED_PRECONDITION,                                          \
      "holdfast: the cluster does not need another witness")                                      \
    X(ETCD_E_NOT_NEXT_REVISION, GRPC_FAILED_PRECONDITION,                                         \
      "holdfast: the replayed change does not have the next revision")                            \
    X(ETCD_E_MIGRATION_FENCED, GRPC_ABORTED,                                                      \
      "holdfast: the migration has cut over, or another command has taken it over")               \
    X(ETCD_E_READ_ONLY, GRPC_FAILED_PRECONDITION,                                                 \
      "holdfast: this cluster is read-only after a migration: see `holdfastctl alarm list`")      \
    X(ETCD_E_TXN_DELETES, GRPC_INVALID_ARGUMENT,                                                  \
      "holdfast: too many keys to delete in a transaction: use a separate DeleteRange")           \
    X(ETCD_E_TXN_COMPARES, GRPC_INVALID_ARGUMENT,                                                 \
      "holdfast: too many keys to compare in a transaction that writes")                          \
    X(ETCD_E_TXN_OVERLAP, GRPC_INVALID_ARGUMENT,                                                  \
      "holdfast: too many overlapping ranges to compare or delete in a transaction that writes")  \
    X(ETCD_E_QUOTA, GRPC_RESOURCE_EXHAUSTED, "holdfast: prefix quota exceeded")                   \
    X(ETCD_E_QUOTA_PREFIX, GRPC_INVALID_ARGUMENT,                                                 \
      "holdfast: the prefix of a quota must have 1 to 256 bytes")                                 \
    X(ETCD_E_TOO_MANY_QUOTAS, GRPC_FAILED_PRECONDITION,                                           \
      "holdfast: a cluster can have at most 1000 quotas; remove one first")                       \
    X(ETCD_E_CORRUPT, GRPC_DATA_LOSS, "etcdserver: corrupt cluster")                              \
    X(ETCD_E_NO_AUDIT, GRPC_UNAVAILABLE, "etcdserver: the audit log cannot be written")           \
    X(ETCD_E_ROOT_USER_NOT_EXIST, GRPC_FAILED_PRECONDITION,                                       \
      "etcdserver: root user does not exist")                                                     \
    X(ETCD_E_ROOT_ROLE_NOT_EXIST, GRPC_FAILED_PRECONDITION,                                       \
      "etcdserver: root user does not have root role")                                            \
    X(ETCD_E_USER_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: user name already exists")       \
    X(ETCD_E_USER_EMPTY, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty")                 \
    X(ETCD_E_USER_NOT_FOUND, GRPC_FAILED_PRECONDITION, "etcdserver: user name not found")         \
    X(ETCD_E_ROLE_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: role name already exists")       \
    X(ETCD_E_ROLE_NOT_FOUND, GRPC_FAILED_PRECONDITION, "etcdserver: role name not found")         \
    X(ETCD_E_ROLE_EMPTY, GRPC_INVALID_ARGUMENT, "etcdserver: role name is empty")                 \
    X(ETCD_E_AUTH_FAILED, GRPC_INVALID_ARGUMENT,                                                  \
      "etcdserver: authentication failed, invalid user ID or password")                           \
    X(ETCD_E_PERMISSION_NOT_GIVEN, GRPC_INVALID_ARGUMENT, "etcdserver: permission not given")     \
    X(ETCD_E_PERMISSION_DENIED, GRPC_PERMISSION_DENIED, "etcdserver: permission denied")          \
    X(ETCD_E_ROLE_NOT_GRANTED, GRPC_FAILED_PRECONDITION,                                          \
      "etcdserver: role is not granted to the user")                                              \
    X(ETCD_E_PERMISSION_NOT_GRANTED, GRPC_FAILED_PRECONDITION,                                    \
      "etcdserver: permission is not granted to the role")                                        \
    X(ETCD_E_AUTH_NOT_ENABLED, GRPC_FAILED_PRECONDITION,                                          \
      "etcdserver: authentication is not enabled")                                                \
    X(ETCD_E_INVALID_AUTH_TOKEN, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token")          \
    X(ETCD_E_INVALID_AUTH_MGMT, GRPC_INVALID_ARGUMENT, "etcdserver: invalid auth management")     \
    X(ETCD_E_AUTH_OLD_REVISION, GRPC_INVALID_ARGUMENT,                                            \
      "etcdserver: revision of auth store is old")                                                \
    X(ETCD_E_NO_PASSWORD_USER, GRPC_UNKNOWN,                                                      \
      "auth: authentication failed, password was given for no password user")                     \
    X(ETCD_E_PASSWORD_TOO_LONG, GRPC_UNKNOWN, "bcrypt: password length exceeds 72 bytes")         \
    X(ETCD_E_AUTH_TOO_LARGE, GRPC_INVALID_ARGUMENT,                                               \
      "etcdserver: the name, the user or the role is too large")                                  \
    X(ETCD_E_TOO_MANY_LOGINS, GRPC_UNAVAILABLE,                                                   \
      "etcdserver: too many failed logins; try again in a minute")                                \
    X(ETCD_E_BAD_MESSAGE, GRPC_INTERNAL, "grpc: error unmarshalling request")                     \
    X(ETCD_E_RESPONSE_TOO_LARGE, GRPC_RESOURCE_EXHAUSTED,                                         \
      "etcdserver: response is too large; use a limit to paginate")                               \
    X(ETCD_E_BUSY, GRPC_UNAVAILABLE, "holdfast: too many requests; try again")                    \
    X(ETCD_E_NUL, GRPC_INVALID_ARGUMENT,                                                          \
      "holdfast: names and passwords cannot contain a NUL byte")                                  \
    X(ETCD_E_UNKNOWN_SERVICE, GRPC_NOT_FOUND, "unknown service")

#define ETCD_ENUM_ENTRY(name, code, text) name,
enum etcd_error { ETCD_ERRORS(ETCD_ENUM_ENTRY) };
#undef ETCD_ENUM_ENTRY

const char *etcd_error_text(enum etcd_error error);
enum grpc_status etcd_error_status(enum etcd_error error);
/* Looks up an error by its text. Returns ETCD_E_UNHEALTHY if the text is unknown, as it may be if
 * it comes from a newer member. */
enum etcd_error etcd_error_of_text(struct slice text);

#endif
