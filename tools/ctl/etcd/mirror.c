/* make-mirror: copies all keys to another cluster, then streams every change. The changes of one
 * revision go into one transaction. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cli/password.h"
#include "tools/ctl/cli/watcher.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/requests.h"

static const struct flag prefix_flag = FLAG("prefix", FLAG_TEXT, "", "key prefix to mirror");
static const struct flag rev_flag =
    FLAG("rev", FLAG_INT, "0", "revision to start from; 0 copies all keys first");
static const struct flag dest_prefix_flag =
    FLAG("dest-prefix", FLAG_TEXT, "", "prefix that replaces --prefix in the destination");
static const struct flag no_dest_prefix_flag =
    FLAG("no-dest-prefix", FLAG_BOOL, "false", "strip --prefix from the keys in the destination");
static const struct flag max_txn_ops_flag = FLAG(
    "max-txn-ops", FLAG_INT, "128", "maximum number of operations per destination transaction");
static const struct flag dest_user_flag =
    FLAG("dest-user", FLAG_TEXT, "", "username[:password] for the destination cluster",
         .tag = CTL_TAG_CREDENTIALS);
static const struct flag dest_password_flag =
    FLAG("dest-password", FLAG_TEXT, "", "password for --dest-user", .tag = CTL_TAG_PASSWORD);
static const struct flag dest_cacert_flag =
    FLAG("dest-cacert", FLAG_TEXT, "", "like --cacert, for the destination cluster");
static const struct flag dest_cert_flag =
    FLAG("dest-cert", FLAG_TEXT, "", "like --cert, for the destination cluster");
static const struct flag dest_key_flag =
    FLAG("dest-key", FLAG_TEXT, "", "like --key, for the destination cluster");
static const struct flag dest_insecure_transport_flag =
    FLAG("dest-insecure-transport", FLAG_BOOL, "true",
         "like --insecure-transport, for the destination cluster");

enum {
    PAGE_KEYS = 1000,
    REPORT_MS = 30000,
    TRANSACTION_BYTES_MAX = 256 << 20,
    MAX_OPS_LIMIT = 1 << 20,
};

struct mirror {
    struct ctl *ctl;
    struct ctl dest; /* a copy with the destination's credentials */
    struct client *from;
    struct client *to;
    struct slice prefix; /* in the source cluster */
    struct slice to_prefix;
    uint8_t *end; /* end of the prefix's range; owned */
    struct slice range_end;
    int64_t revision;   /* copied up to this revision */
    struct arena arena; /* holds the pending transaction */
    Etcdserverpb__RequestOp **ops;
    size_t op_count;
    size_t op_max;
    uint64_t total;
    uint64_t report_ms;
};

/* Prints the number of copied keys every REPORT_MS. */
static void mirror_report(struct mirror *m)
{
    if (clock_now_ms() < m->report_ms)
        return;
    fprintf(m->ctl->out, "%" PRIu64 "\n", m->total);
    fflush(m->ctl->out);
    m->report_ms = clock_now_ms() + REPORT_MS;
}

static bool transaction_send(struct mirror *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    request.success = m->ops;
    request.n_success = m->op_count;
    if (m->op_count == 0)
        return true;
    m->op_count = 0;
    bool ok = ctl_ask(m->to, &client_kv_txn, &request.base, &arena, ret_error);
    arena_reset(&m->arena);
    if (ok)
        mirror_report(m);
    return ok;
}

/* Translates a key by replacing the source prefix with the destination prefix. */
static bool key_translate(struct mirror *m, ProtobufCBinaryData key, ProtobufCBinaryData *ret_key)
{
    size_t rest = key.len - m->prefix.size;
    uint8_t *translated = arena_alloc(&m->arena, m->to_prefix.size + rest + 1);
    if (translated == NULL)
        return false;
    slice_copy(translated, m->to_prefix);
    memcpy(translated + m->to_prefix.size, key.data + m->prefix.size, rest);
    *ret_key = (ProtobufCBinaryData){ .len = m->to_prefix.size + rest, .data = translated };
    return true;
}

/* Adds a put, or a deletion when `value` is NULL. Its bytes live until the transaction is sent. */
static bool op_add(struct mirror *m, ProtobufCBinaryData key, const ProtobufCBinaryData *value,
                   struct ctl_error *ret_error)
{
    if (m->op_count == m->op_max && !transaction_send(m, ret_error))
        return false;
    Etcdserverpb__RequestOp *op = arena_alloc(&m->arena, sizeof *op);
    Etcdserverpb__PutRequest *put = arena_alloc(&m->arena, sizeof *put);
    Etcdserverpb__DeleteRangeRequest *del = arena_alloc(&m->arena, sizeof *del);
    struct slice copy = { 0 };
    ProtobufCBinaryData dest = { 0 };
    if (op == NULL || put == NULL || del == NULL || !key_translate(m, key, &dest) ||
        (value != NULL && !arena_copy(&m->arena, slice_of_pb(*value), &copy)))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    etcdserverpb__request_op__init(op);
    if (value != NULL) {
        etcdserverpb__put_request__init(put);
        put->key = dest;
        put->value = pb_of_slice(copy);
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        op->request_put = put;
    } else {
        etcdserverpb__delete_range_request__init(del);
        del->key = dest;
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        op->request_delete_range = del;
    }
    m->ops[m->op_count++] = op;
    m->total++;
    return true;
}

/* ---- initial copy ---- */

/* Reads at the mirror's revision, which the first page sets. */
static bool page_copy(struct mirror *m, struct ctl_pager *pager, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    pager->request.revision = m->revision;
    const Etcdserverpb__RangeResponse *r = ctl_pager_read(pager, m->from, &arena, ret_error);
    if (!r)
        return false;
    m->revision = m->revision == 0 ? r->header->revision : m->revision;
    bool ok = true;
    for (size_t i = 0; i < r->n_kvs && ok; i++)
        ok = op_add(m, r->kvs[i]->key, &r->kvs[i]->value, ret_error);
    return ok && transaction_send(m, ret_error);
}

static bool keys_copy(struct mirror *m, struct ctl_error *ret_error)
{
    static const uint8_t lowest[1] = { 0 };
    struct slice first = m->prefix.size > 0 ? m->prefix : slice_of(lowest, 1);
    struct ctl_pager pager = ctl_pager_of(first, m->range_end, PAGE_KEYS);
    bool ok = true;
    while (ok && pager.has_more)
        ok = page_copy(m, &pager, ret_error);
    ctl_pager_done(&pager);
    return ok;
}

/* ---- streaming changes ---- */

static bool changes_copy(struct mirror *m, const Etcdserverpb__WatchResponse *r,
                         struct ctl_error *ret_error)
{
    int64_t revision = 0;
    if (r->canceled)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s",
                        r->compact_revision != 0
                            ? "etcdserver: mvcc: required revision has been compacted"
                            : r->cancel_reason);
    for (size_t i = 0; i < r->n_events; i++) {
        const Mvccpb__Event *event = r->events[i];
        bool is_put = event->type == MVCCPB__EVENT__EVENT_TYPE__PUT;
        if (event->kv->mod_revision != revision && !transaction_send(m, ret_error))
            return false;
        revision = event->kv->mod_revision;
        if (!op_add(m, event->kv->key, is_put ? &event->kv->value : NULL, ret_error))
            return false;
    }
    return transaction_send(m, ret_error);
}

static bool changes_follow(struct mirror *m, struct ctl_error *ret_error)
{
    static const uint8_t lowest[1] = { 0 };
    struct client_error why;
    struct client_watcher *watcher = NULL;
    Etcdserverpb__WatchResponse *response = NULL;
    Etcdserverpb__WatchCreateRequest request = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    request.key = pb_of_slice(m->prefix.size > 0 ? m->prefix : slice_of(lowest, 1));
    request.range_end = pb_of_slice(m->range_end);
    request.start_revision = m->revision + 1;
    if (!ctl_watcher_open(m->ctl, &watcher, ret_error))
        return false;
    bool ok = client_watcher_add(watcher, 1, &request);
    while (ok) {
        ok = client_watcher_next(watcher, UINT64_MAX, -1, &response, &why);
        if (!ok) {
            ctl_error_of_call(&why, ret_error);
            break;
        }
        ok = changes_copy(m, response, ret_error);
        protobuf_c_message_free_unpacked(&response->base, NULL);
    }
    client_watcher_close(watcher);
    return ok;
}

/* ---- the command ---- */

static bool mirror_open(struct mirror *m, struct ctl_error *ret_error)
{
    static const uint8_t lowest[1] = { 0 };
    struct ctl *ctl = m->ctl;
    const struct ctl_args *args = &ctl->args;
    int64_t op_max = ctl_flag_int(args, &max_txn_ops_flag);
    m->prefix = ctl_flag_slice(args, &prefix_flag);
    m->to_prefix = ctl_flag_slice(args, &dest_prefix_flag);
    bool strips_prefix = ctl_flag_bool(args, &no_dest_prefix_flag);
    if (ctl->args.argument_count != 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "make-mirror takes one destination argument");
    if (strips_prefix && m->to_prefix.size > 0)
        return ctl_fail(
            ret_error, CTL_EXIT_BAD_ARGS,
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one");
    if (op_max < 1 || op_max > MAX_OPS_LIMIT)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--max-txn-ops must be between 1 and %d",
                        MAX_OPS_LIMIT);
    if (!strips_prefix && m->to_prefix.size == 0)
        m->to_prefix = m->prefix;
    m->op_max = (size_t)op_max;
    m->ops = calloc(m->op_max, sizeof *m->ops);
    m->end = malloc(m->prefix.size + 1);
    if (m->ops == NULL || m->end == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    m->range_end = m->prefix.size > 0 ? ctl_prefix_end(m->prefix, m->end) : slice_of(lowest, 1);
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &m->from, ret_error))
        return false;
    m->dest = *ctl;
    ctl_flag_copy(&m->dest.args, &ctl_user_flag, &dest_user_flag);
    ctl_flag_copy(&m->dest.args, &ctl_password_flag, &dest_password_flag);
    ctl_flag_copy(&m->dest.args, &ctl_cacert_flag, &dest_cacert_flag);
    ctl_flag_copy(&m->dest.args, &ctl_cert_flag, &dest_cert_flag);
    ctl_flag_copy(&m->dest.args, &ctl_key_flag, &dest_key_flag);
    ctl_flag_copy(&m->dest.args, &ctl_insecure_transport_flag, &dest_insecure_transport_flag);
    return ctl_user_parse(&m->dest, ret_error) &&
           ctl_client_open(&m->dest, ctl->args.arguments, 1, &m->to, ret_error);
}

static enum ctl_exit make_mirror_run(struct ctl *ctl)
{
    struct ctl_error error;
    static struct mirror m;
    int64_t first = ctl_flag_int(&ctl->args, &rev_flag);
    m = (struct mirror){ .ctl = ctl, .report_ms = clock_now_ms() + REPORT_MS };
    arena_init(&m.arena, TRANSACTION_BYTES_MAX);
    bool ok = mirror_open(&m, &error);
    m.revision = first > 1 ? first - 1 : 0;
    ok = ok && (m.revision > 0 || keys_copy(&m, &error)) && changes_follow(&m, &error);
    client_close(m.from);
    client_close(m.to);
    arena_done(&m.arena);
    free(m.ops);
    free(m.end);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_make_mirror_command = {
    .name = "make-mirror",
    .arguments = "<destination>",
    .summary = "Mirrors keys to another cluster continuously",
    .details = "Runs until interrupted, and periodically prints the number of copied keys.",
    .is_etcd = true,
    .run = make_mirror_run,
    .flags = CTL_COMMAND_FLAGS(&prefix_flag, &rev_flag, &dest_prefix_flag, &no_dest_prefix_flag,
                               &max_txn_ops_flag, &dest_user_flag, &dest_password_flag,
                               &dest_insecure_transport_flag, &dest_cacert_flag, &dest_cert_flag,
                               &dest_key_flag),
};
