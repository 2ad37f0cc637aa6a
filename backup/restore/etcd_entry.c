#include "backup/restore/etcd_entry.h"

#include <inttypes.h>

#include "base/varint.h"
#include "etcd_log.pb-c.h"
#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "proto/entry.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/check.h"
#include "state/keyspace/keyspace.h"

enum { ARENA_BYTES_MAX = 1 << 30 };

/* The fields of etcd's InternalRaftRequest. */
enum {
    FIELD_NONE = 0,
    FIELD_RANGE = 3,
    FIELD_PUT = 4,
    FIELD_DELETE_RANGE = 5,
    FIELD_TXN = 6,
    FIELD_COMPACTION = 7,
    FIELD_LEASE_GRANT = 8,
    FIELD_LEASE_REVOKE = 9,
    FIELD_ALARM = 10,
    FIELD_LEASE_CHECKPOINT = 11,
    FIELD_AUTH_ENABLE = 1000,
    FIELD_AUTHENTICATE = 1012,
    FIELD_AUTH_STATUS = 1013,
    FIELD_USER_GET = 1102,
    FIELD_USER_LIST = 1106,
    FIELD_ROLE_LIST = 1107,
    FIELD_ROLE_GET = 1202,
    FIELD_CLUSTER_VERSION = 1300,
    FIELD_MEMBER_ATTRIBUTES = 1301,
    FIELD_DOWNGRADE = 1302,
};

/* Not the epoch of any converted state, so apply checks the permissions in full. */
enum { AUTH_EPOCH_UNCHECKED = 2 };

struct translation {
    const struct etcd_entry_options *options;
    struct error *error;
    struct arena arena;
    uint32_t field;
    struct slice body;
    struct slice user;
    uint64_t auth_revision; /* at which etcd identified the user */
    struct entry_header header;
    struct slice payload; /* empty: a no-op */
};

/* ---- etcd's request ---- */

/* A new leader's first entry is empty. v2 requests count as empty too: the v2 store is not
 * converted, and members publish their attributes again. */
static bool request_decode(struct translation *t, struct slice data)
{
    const Etcdlogpb__Request *request =
        (Etcdlogpb__Request *)pb_arena_unpack(&t->arena, &etcdlogpb__request__descriptor, data);
    if (!request)
        return false;
    if (data.size == 0 || request->v2.len > 0)
        return true;
    const ProtobufCMessageUnknownField *field = request->base.unknown_fields;
    if (request->base.n_unknown_fields != 1 ||
        field->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
        return false;
    uint64_t size;
    const uint8_t *body = varint_get(field->data, field->data + field->len, &size);
    if (!body)
        return false;
    t->field = field->tag;
    t->body = slice_of(body, (size_t)size);
    if (request->header) {
        t->user = slice_of_text(request->header->user);
        t->auth_revision = request->header->auth_revision;
    }
    return t->user.size <= ENTRY_USER_BYTES_MAX;
}

static void *body_decode(struct translation *t, const ProtobufCMessageDescriptor *descriptor)
{
    void *message = pb_arena_unpack(&t->arena, descriptor, t->body);
    if (!message)
        error_set(t->error, "cannot decode its %s", descriptor->short_name);
    return message;
}

bool etcd_entry_writes_keys(const struct etcd_entry *entry)
{
    struct translation t = { 0 };
    arena_init(&t.arena, ARENA_BYTES_MAX);
    bool is_request = entry->type == ETCD_ENTRY_REQUEST && request_decode(&t, entry->data);
    arena_done(&t.arena);
    return is_request && t.field >= FIELD_PUT && t.field <= FIELD_TXN;
}

/* ---- commands ---- */

/* What etcd accepted must not be rejected here, since it may have been acknowledged. */
static bool command_set(struct translation *t, const Holdfastpb__Command *command)
{
    enum etcd_error refusal = command->command_case == HOLDFASTPB__COMMAND__COMMAND_TXN
                                  ? check_copied_txn(command->txn, &t->arena)
                                  : check_command(command, &t->arena);
    if (refusal != ETCD_OK)
        return error_set(t->error, "it is a request that Holdfast rejects: %s",
                         etcd_error_text(refusal));
    return (pb_can_be_repacked(&command->base) &&
            pb_arena_pack(&t->arena, &command->base, &t->payload)) ||
           error_set(t->error, "cannot encode it");
}

static bool is_identified(const struct translation *t)
{
    return t->auth_revision != 0 && t->auth_revision >= t->options->auth_revision;
}

/* While authentication is enabled, etcd rejects a request whose user was identified before the last
 * change to users or roles. Apply does the same with an anonymous one. */
static bool keys_command_set(struct translation *t, const Holdfastpb__Command *command)
{
    t->header.auth_revision = AUTH_EPOCH_UNCHECKED;
    if (is_identified(t))
        t->header.user = t->user;
    return command_set(t, command);
}

static bool put_fits(const Etcdserverpb__PutRequest *r)
{
    return r->lease == 0 || r->key.len <= KEYSPACE_LEASE_KEY_BYTES_MAX;
}

static bool txn_fits(const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        const Etcdserverpb__RequestOp *op =
            i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        if ((op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT &&
             !put_fits(op->request_put)) ||
            (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN &&
             !txn_fits(op->request_txn)))
            return false;
    }
    return true;
}

static bool key_too_long(struct translation *t)
{
    return error_set(t->error, "it attaches a key of more than %d bytes to a lease",
                     KEYSPACE_LEASE_KEY_BYTES_MAX);
}

static bool put_translate(struct translation *t)
{
    Etcdserverpb__PutRequest *r = body_decode(t, &etcdserverpb__put_request__descriptor);
    return r && (put_fits(r) ? keys_command_set(t, &PB_COMMAND(PUT, put, r)) : key_too_long(t));
}

static bool delete_translate(struct translation *t)
{
    Etcdserverpb__DeleteRangeRequest *r =
        body_decode(t, &etcdserverpb__delete_range_request__descriptor);
    return r && keys_command_set(t, &PB_COMMAND(DELETE_RANGE, delete_range, r));
}

static bool txn_translate(struct translation *t)
{
    Etcdserverpb__TxnRequest *r = body_decode(t, &etcdserverpb__txn_request__descriptor);
    return r && (txn_fits(r) ? keys_command_set(t, &PB_COMMAND(TXN, txn, r)) : key_too_long(t));
}

static bool compaction_translate(struct translation *t)
{
    Etcdserverpb__CompactionRequest *r =
        body_decode(t, &etcdserverpb__compaction_request__descriptor);
    return r && command_set(t, &PB_COMMAND(COMPACTION, compaction, r));
}

static bool grant_translate(struct translation *t)
{
    const Etcdserverpb__LeaseGrantRequest *r =
        body_decode(t, &etcdserverpb__lease_grant_request__descriptor);
    if (!r)
        return false;
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    grant.id = r->id;
    grant.ttl_s = r->ttl > t->options->lease_ttl_min_s ? r->ttl : t->options->lease_ttl_min_s;
    /* etcd logs a grant before it validates it. */
    return check_lease_grant(grant.id, grant.ttl_s) != ETCD_OK ||
           command_set(t, &PB_COMMAND(LEASE_GRANT, lease_grant, &grant));
}

/* etcd requires only write access to the attached keys, which is all that apply checks for an entry
 * of the current epoch. An anonymous request gets a name that no user has. */
static bool revoke_translate(struct translation *t)
{
    Etcdserverpb__LeaseRevokeRequest *r =
        body_decode(t, &etcdserverpb__lease_revoke_request__descriptor);
    if (!r)
        return false;
    if (t->user.size > 0 && !is_identified(t))
        return error_set(t->error, "it revokes a lease with an outdated token");
    const struct auth_status status = { .is_enabled = true,
                                        .revision = t->options->auth_revision | AUTH_RANGE_ENDED };
    t->header.auth_revision = auth_epoch(&status);
    t->header.user = t->user.size > 0 ? t->user : slice_of("", 1);
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    revoke.ids = &r->id;
    revoke.n_ids = 1;
    return command_set(t, &PB_COMMAND(LEASE_REVOKE, lease_revoke, &revoke));
}

static bool alarm_translate(struct translation *t)
{
    const Etcdserverpb__AlarmRequest *r = body_decode(t, &etcdserverpb__alarm_request__descriptor);
    return r && (r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET ||
                 error_set(t->error, "it raises or clears an alarm"));
}

/* Needs no permission: either anyone may do it, or it has no effect. */
static bool enable_translate(struct translation *t)
{
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Holdfastpb__AuthChange change = HOLDFASTPB__AUTH_CHANGE__INIT;
    change.change_case = HOLDFASTPB__AUTH_CHANGE__CHANGE_ENABLE;
    change.enable = &enable;
    return command_set(t, &PB_COMMAND(AUTH, auth, &change));
}

static bool request_translate(struct translation *t)
{
    switch (t->field) {
    case FIELD_PUT:
        return put_translate(t);
    case FIELD_DELETE_RANGE:
        return delete_translate(t);
    case FIELD_TXN:
        return txn_translate(t);
    case FIELD_COMPACTION:
        return compaction_translate(t);
    case FIELD_LEASE_GRANT:
        return grant_translate(t);
    case FIELD_LEASE_REVOKE:
        return revoke_translate(t);
    case FIELD_ALARM:
        return alarm_translate(t);
    case FIELD_AUTH_ENABLE:
        return enable_translate(t);
    case FIELD_LEASE_CHECKPOINT: /* every lease restarts with its full TTL (etcd_tables.h) */
    case FIELD_NONE:
    case FIELD_RANGE:
    case FIELD_AUTHENTICATE:
    case FIELD_AUTH_STATUS:
    case FIELD_USER_GET:
    case FIELD_USER_LIST:
    case FIELD_ROLE_LIST:
    case FIELD_ROLE_GET:
    case FIELD_CLUSTER_VERSION:
    case FIELD_MEMBER_ATTRIBUTES:
    case FIELD_DOWNGRADE:
        return true;
    default:
        return t->field > FIELD_AUTH_ENABLE && t->field < FIELD_CLUSTER_VERSION
                   ? error_set(t->error, "it changes users or roles")
                   : error_set(t->error, "it is a request of unknown type %" PRIu32, t->field);
    }
}

/* ---- the entry ---- */

static bool entry_append(struct translation *t, struct buffer *to)
{
    t->header.type = t->payload.size > 0 ? RAFT_ENTRY_COMMAND : RAFT_ENTRY_NOOP;
    t->header.payload_bytes = (uint32_t)t->payload.size;
    uint8_t *bytes = buffer_extend(to, entry_size_bytes(&t->header));
    if (!bytes)
        return error_set(t->error, "the entries up to it take more than %zu bytes", to->size_max);
    slice_copy(bytes + entry_payload_offset(&t->header), t->payload);
    entry_finalize(bytes, &t->header);
    return true;
}

bool etcd_entry_translate(const struct etcd_entry *entry, const struct etcd_entry_options *options,
                          struct buffer *to, struct error *error)
{
    if (entry->type != ETCD_ENTRY_REQUEST)
        return error_set(error, "it changes the membership");
    struct translation t = { .options = options, .error = error, .header.pos = entry->pos };
    arena_init(&t.arena, ARENA_BYTES_MAX);
    bool ok = (request_decode(&t, entry->data) || error_set(error, "cannot decode it")) &&
              request_translate(&t) && entry_append(&t, to);
    arena_done(&t.arena);
    return ok;
}
