#include "tools/ctl/backup/prefix.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/assert.h"
#include "server/backup/restore/recovery.h"
#include "tools/client/methods.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/kubernetes/undelete.h"

const struct flag restore_prefix_flag =
    FLAG("prefix", FLAG_TEXT, "", "restore the keys with this prefix into the running cluster");
const struct flag restore_into_flag =
    FLAG("into", FLAG_LIST, "", "endpoints of that cluster, in place of --endpoints");
const struct flag restore_dry_run_flag =
    FLAG("dry-run", FLAG_BOOL, "false", "print what would change, without changing anything");
const struct flag restore_overwrite_flag =
    FLAG("overwrite", FLAG_BOOL, "false", "also restore keys whose value has changed");
const struct flag restore_with_leased_flag =
    FLAG("with-leased", FLAG_BOOL, "false",
         "also restore keys that had a lease; they will never expire");

enum {
    ARENA_BYTES_MAX = 256 << 20,
    ARCHIVE_WAIT_MS = 10000, /* ten times the usual lag */
    ARCHIVE_POLL_MS = 200,
};

/* A key from the archive, and its current state in the cluster. */
struct item {
    struct kv_record record;
    int64_t mod_revision; /* 0: the cluster does not have the key */
    bool is_same;
    bool is_conflict; /* a client has put or deleted it since prefix.start.revision */
};

struct prefix {
    struct source *source;
    struct client *client;
    struct slice prefix;
    struct prefix_cluster start; /* when the command began */
    bool is_dry;
    bool overwrites;
    bool includes_leased;
    struct kv_view *view;
    struct kv_cursor *cursor;
    struct arena arena; /* for the cursor */
    struct arena batch_arena;
    struct item items[PREFIX_BATCH_KEYS];
    size_t count;
    struct {
        uint64_t keys;
        uint64_t same;
        uint64_t missing;
        uint64_t changed;
        uint64_t leased;
        uint64_t written;
        uint64_t conflicts; /* modified concurrently by a client */
    } tally;
};

/* ---- reading the archive ---- */

static bool is_within(const struct prefix *p, struct slice key)
{
    return slice_has_prefix(key, p->prefix);
}

/* Adds a copy of the record to the batch, since advancing the cursor invalidates the original. */
static bool item_add(struct prefix *p, struct kv_record *record, struct ctl_error *ret_error)
{
    if (kv_cursor_value(p->cursor, &p->batch_arena, record) != KV_OK ||
        !arena_copy(&p->batch_arena, record->key, &record->key) ||
        !arena_copy(&p->batch_arena, record->value, &record->value))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    p->items[p->count++] = (struct item){ .record = *record };
    return true;
}

/* Collects the next batch of keys. Sets *ret_end at the end of the prefix. */
static bool batch_gather(struct prefix *p, bool *ret_end, struct ctl_error *ret_error)
{
    size_t bytes = 0;
    p->count = 0;
    arena_reset(&p->batch_arena);
    while (p->count < PREFIX_BATCH_KEYS && bytes < PREFIX_BATCH_BYTES) {
        struct kv_record record;
        bool found;
        if (kv_cursor_next(p->cursor, &record, &found) != KV_OK)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
        *ret_end = !found || !is_within(p, record.key);
        if (*ret_end)
            return true;
        p->tally.keys++;
        if (record.lease != 0 && !p->includes_leased) {
            p->tally.leased++;
            continue;
        }
        if (!item_add(p, &record, ret_error))
            return false;
        bytes += record.key.size + record.value.size;
    }
    return true;
}

/* ---- writing to the cluster ---- */

static bool txn_try(struct prefix *p, Etcdserverpb__TxnRequest *request,
                    Etcdserverpb__TxnResponse **ret_response, struct client_error *ret_why)
{
    ProtobufCMessage *response = NULL;
    bool ok = client_call(p->client, &client_kv_txn, &request->base, &response, ret_why);
    *ret_response = (Etcdserverpb__TxnResponse *)response;
    return ok;
}

static bool txn_call(struct prefix *p, Etcdserverpb__TxnRequest *request,
                     Etcdserverpb__TxnResponse **ret_response, struct ctl_error *ret_error)
{
    struct client_error why;
    if (txn_try(p, request, ret_response, &why))
        return true;
    ctl_error_of_call(&why, ret_error);
    return false;
}

/* Uses a transaction without operations, which needs no permission on any key. */
bool prefix_cluster_read(struct client *client, struct prefix_cluster *ret_cluster,
                         struct ctl_error *ret_error)
{
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    ProtobufCMessage *response;
    struct client_error why;
    if (!client_call(client, &client_kv_txn, &request.base, &response, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    const Etcdserverpb__ResponseHeader *header = ((Etcdserverpb__TxnResponse *)response)->header;
    ret_cluster->id = header != NULL ? header->cluster_id : 0;
    ret_cluster->revision = header != NULL ? header->revision : 0;
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

static void *batch_alloc(struct prefix *p, size_t size)
{
    void *memory = arena_zalloc(&p->batch_arena, size);
    ASSERT(memory != NULL); /* ARENA_BYTES_MAX is enough for a full batch */
    return memory;
}

static Etcdserverpb__RequestOp *get_make(struct prefix *p, struct slice key)
{
    Etcdserverpb__RequestOp *op = batch_alloc(p, sizeof *op);
    Etcdserverpb__RangeRequest *get = batch_alloc(p, sizeof *get);
    etcdserverpb__request_op__init(op);
    etcdserverpb__range_request__init(get);
    get->key = pb_of_slice(key);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op->request_range = get;
    return op;
}

/* Reads the batch's keys from the cluster and compares their values. */
static bool batch_compare(struct prefix *p, struct ctl_error *ret_error)
{
    Etcdserverpb__RequestOp *gets[PREFIX_BATCH_KEYS];
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnResponse *response;
    for (size_t i = 0; i < p->count; i++)
        gets[i] = get_make(p, p->items[i].record.key);
    request.success = gets;
    request.n_success = p->count;
    if (!txn_call(p, &request, &response, ret_error))
        return false;
    for (size_t i = 0; i < p->count && i < response->n_responses; i++) {
        const Etcdserverpb__RangeResponse *got = response->responses[i]->response_range;
        struct item *item = &p->items[i];
        if (got == NULL || got->n_kvs == 0)
            continue;
        item->mod_revision = got->kvs[0]->mod_revision;
        item->is_same = slice_equal(slice_of_pb(got->kvs[0]->value), item->record.value);
        item->is_conflict = !item->is_same && item->mod_revision > p->start.revision;
    }
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return true;
}

/* Finds the missing keys that still existed when the command began. */
static bool batch_find_deleted(struct prefix *p, struct ctl_error *ret_error)
{
    Etcdserverpb__RequestOp *gets[PREFIX_BATCH_KEYS];
    struct item *missing[PREFIX_BATCH_KEYS];
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnResponse *response;
    struct client_error why;
    request.success = gets;
    for (size_t i = 0; i < p->count; i++) {
        if (p->items[i].mod_revision != 0)
            continue;
        Etcdserverpb__RequestOp *get = get_make(p, p->items[i].record.key);
        get->request_range->revision = p->start.revision;
        get->request_range->count_only = true;
        missing[request.n_success] = &p->items[i];
        gets[request.n_success++] = get;
    }
    if (request.n_success == 0)
        return true;
    if (!txn_try(p, &request, &response, &why)) {
        if (why.code == GRPC_OUT_OF_RANGE)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "the cluster was compacted during the restore, so it is unknown which "
                            "keys clients have deleted; run the command again to restore the rest");
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    for (size_t i = 0; i < request.n_success && i < response->n_responses; i++) {
        const Etcdserverpb__RangeResponse *got = response->responses[i]->response_range;
        missing[i]->is_conflict = got != NULL && got->count > 0;
    }
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return true;
}

static bool needs_put(const struct prefix *p, const struct item *item)
{
    return !item->is_conflict && (item->mod_revision == 0 || (!item->is_same && p->overwrites));
}

Etcdserverpb__Compare *prefix_compare_init(Etcdserverpb__Compare *compare, struct slice key,
                                           int64_t mod_revision)
{
    etcdserverpb__compare__init(compare);
    compare->key = pb_of_slice(key);
    compare->result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare->mod_revision = mod_revision;
    return compare;
}

Etcdserverpb__RequestOp *prefix_put_init(Etcdserverpb__RequestOp *op, Etcdserverpb__PutRequest *put,
                                         struct slice key, struct slice value)
{
    etcdserverpb__request_op__init(op);
    etcdserverpb__put_request__init(put);
    put->key = pb_of_slice(key);
    put->value = pb_of_slice(value);
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op->request_put = put;
    return op;
}

/* Puts the selected keys of items[from, to) if none of them has changed since it was compared. */
static bool items_put(struct prefix *p, size_t from, size_t to, bool *ret_done,
                      struct ctl_error *ret_error)
{
    Etcdserverpb__Compare *compares[PREFIX_BATCH_KEYS];
    Etcdserverpb__RequestOp *puts[PREFIX_BATCH_KEYS];
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__TxnResponse *response;
    size_t count = 0;
    *ret_done = true;
    for (size_t i = from; i < to; i++) {
        const struct item *item = &p->items[i];
        if (!needs_put(p, item))
            continue;
        Etcdserverpb__Compare *compare = batch_alloc(p, sizeof *compare);
        Etcdserverpb__RequestOp *op = batch_alloc(p, sizeof *op);
        Etcdserverpb__PutRequest *put = batch_alloc(p, sizeof *put);
        compares[count] = prefix_compare_init(compare, item->record.key, item->mod_revision);
        puts[count++] = prefix_put_init(op, put, item->record.key, item->record.value);
    }
    if (count == 0)
        return true;
    request.compare = compares;
    request.n_compare = count;
    request.success = puts;
    request.n_success = count;
    if (!txn_call(p, &request, &response, ret_error))
        return false;
    *ret_done = response->succeeded;
    p->tally.written += *ret_done ? count : 0;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return true;
}

/* Puts items[from, to) in one transaction or, if that conflicts with a client's write, one by
 * one. */
static bool chunk_put(struct prefix *p, size_t from, size_t to, struct ctl_error *ret_error)
{
    bool is_done;
    if (!items_put(p, from, to, &is_done, ret_error))
        return false;
    for (size_t i = from; i < to && !is_done; i++) {
        bool is_put;
        if (!items_put(p, i, i + 1, &is_put, ret_error))
            return false;
        p->tally.conflicts += !is_put;
    }
    return true;
}

/* Splits the batch into transactions of at most PREFIX_BATCH_BYTES, or else a single key. Each key
 * counts twice: in the compare and in the put. */
static bool batch_put(struct prefix *p, struct ctl_error *ret_error)
{
    size_t from = 0, bytes = 0;
    for (size_t i = 0; i < p->count; i++) {
        size_t size = 2 * p->items[i].record.key.size + p->items[i].record.value.size;
        if (bytes + size > PREFIX_BATCH_BYTES) {
            if (!chunk_put(p, from, i, ret_error))
                return false;
            from = i;
            bytes = 0;
        }
        bytes += size;
    }
    return chunk_put(p, from, p->count, ret_error);
}

/* ---- the restore ---- */

static void batch_report(struct prefix *p)
{
    FILE *out = p->source->ctl->out;
    for (size_t i = 0; i < p->count; i++) {
        const struct item *item = &p->items[i];
        p->tally.conflicts += item->is_conflict;
        if (item->is_conflict)
            continue;
        p->tally.missing += item->mod_revision == 0;
        p->tally.same += item->is_same;
        p->tally.changed += item->mod_revision != 0 && !item->is_same;
        if (!p->is_dry || item->is_same)
            continue;
        fputs(item->mod_revision == 0 ? "missing   " : "changed   ", out);
        text_print_safe(out, item->record.key);
        fputc('\n', out);
    }
}

static bool keys_restore(struct prefix *p, struct ctl_error *ret_error)
{
    bool is_end = false;
    while (!is_end) {
        if (!batch_gather(p, &is_end, ret_error))
            return false;
        if (p->count == 0)
            continue;
        if (!batch_compare(p, ret_error) || !batch_find_deleted(p, ret_error))
            return false;
        batch_report(p);
        if (!p->is_dry && !batch_put(p, ret_error))
            return false;
    }
    return true;
}

/* In a dry run, returns how many keys would be restored. */
static uint64_t restored_count(const struct prefix *p)
{
    return p->is_dry ? p->tally.missing + (p->overwrites ? p->tally.changed : 0) : p->tally.written;
}

static void tally_output(const struct prefix *p, int64_t revision)
{
    struct output *o = p->source->ctl->result;
    output_int(o, "revision", revision);
    output_uint(o, "keys", p->tally.keys);
    output_uint(o, "keys_restored", restored_count(p));
    output_uint(o, "keys_missing", p->tally.missing);
    output_uint(o, "keys_changed", p->tally.changed);
    output_uint(o, "keys_same", p->tally.same);
    output_uint(o, "keys_leased", p->tally.leased);
    output_uint(o, "keys_in_conflict", p->tally.conflicts);
}

static void summary_print(const struct prefix *p)
{
    FILE *out = p->source->ctl->out;
    fprintf(out, "%s %" PRIu64 " of %" PRIu64 " keys\n", p->is_dry ? "Would put" : "Restored ",
            restored_count(p), p->tally.keys);
    if (p->tally.same > 0)
        fprintf(out, "          %" PRIu64 " already have the same value\n", p->tally.same);
    if (p->tally.changed > 0 && !p->overwrites)
        fprintf(out,
                "          %" PRIu64
                " have a different value and were skipped (use --overwrite to replace them)\n",
                p->tally.changed);
    if (p->tally.leased > 0)
        fprintf(
            out,
            "          %" PRIu64
            " had a lease and were skipped (use --with-leased to restore them without expiry)\n",
            p->tally.leased);
    if (p->tally.conflicts > 0)
        fprintf(out,
                "          %" PRIu64 " were modified concurrently by a client and were skipped\n",
                p->tally.conflicts);
}

bool prefix_into_apply(struct ctl_args *args, struct ctl_error *ret_error)
{
    if (!ctl_flag_is_given(args, &restore_into_flag))
        return true;
    if (ctl_flag_is_given(args, &ctl_socket_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--socket already names the cluster: omit --into");
    ctl_flag_copy(args, &ctl_endpoints_flag, &restore_into_flag);
    return ctl_endpoints_set(args, ctl_flag_slice(args, &restore_into_flag), ret_error);
}

bool prefix_is_requested(const struct ctl *ctl)
{
    return ctl_flag_is_given(&ctl->args, &restore_prefix_flag) || undelete_is_requested(ctl);
}

bool prefix_connect(struct ctl *ctl, struct client **ret_client, struct ctl_error *ret_error)
{
    return ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, ret_client,
                           ret_error);
}

/* An empty prefix means a mistyped one, or a recovery target after the deletion. */
static bool keys_check(const struct prefix *p, int64_t revision, struct ctl_error *ret_error)
{
    return p->tally.keys > 0 ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "no key has the prefix \"%.*s\" at revision %" PRId64
                    "; check --prefix, and %s",
                    (int)p->prefix.size, (const char *)p->prefix.data, revision,
                    target_is_given(p->source->ctl)
                        ? "that the recovery target is a point at which the keys existed"
                        : "add --before-delete-of KEY to restore from before a deletion");
}

static bool restore(struct prefix *p, struct replay *replay, struct ctl_error *ret_error)
{
    const struct kv_range range = { .start = p->prefix,
                                    .end_is_open = true,
                                    .revision = replay_state(replay)->revision };
    p->view = replay_view(replay);
    if (p->view == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", p->source->error.message);
    bool ok = kv_cursor_open(p->view, &range, &p->arena, &p->cursor) == KV_OK ||
              ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    ok = ok && keys_restore(p, ret_error) && keys_check(p, range.revision, ret_error);
    kv_cursor_close(p->cursor);
    kv_view_close(p->view);
    tally_output(p, range.revision); /* also after a failure, which may have restored some keys */
    if (ok)
        summary_print(p);
    return ok;
}

static bool fence_check(struct source *s, const struct plan *plan, const struct replay *replay,
                        struct ctl_error *ret_error)
{
    const struct succession *replayed = replay_succession(replay);
    if (!recovery_check_fence(&s->catalog, &plan->recovery_target, replayed, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (replayed->fence.index != 0)
        source_fence_warn(s);
    return true;
}

bool prefix_replay(struct source *s, const struct plan *plan, struct replay **ret_replay,
                   struct ctl_error *ret_error)
{
    if (!source_replay(s, plan, NULL, NULL, ret_replay, ret_error))
        return false;
    if (fence_check(s, plan, *ret_replay, ret_error))
        return true;
    replay_close(*ret_replay);
    return false;
}

static bool archive_await(struct source *s, int64_t revision, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + ARCHIVE_WAIT_MS;
    /* The revision is 0 if the archive does not say, and a new timeline has an error of its own. */
    for (int64_t end; (end = catalog_end(&s->catalog).revision) > 0 && end < revision &&
                      s->catalog.newer.name[0] == '\0';) {
        if (clock_now_ms() >= end_ms)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "the archive ends at revision %" PRId64
                            ", but the cluster is at %" PRId64
                            ", so the last deletion may be missing; check that the leader is "
                            "archiving (/readyz?verbose), or use --revision",
                            end, revision);
        clock_sleep_ms(ARCHIVE_POLL_MS);
        catalog_done(&s->catalog);
        if (!catalog_open(&s->catalog, s->repository,
                          ctl_flag_text(&s->ctl->args, &source_cluster_flag), "", &s->error))
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    }
    return true;
}

bool prefix_await_archive(struct source *s, struct ctl_error *ret_error)
{
    if (!prefix_is_requested(s->ctl) || s->catalog.is_chosen)
        return true;
    struct client *client = NULL;
    struct prefix_cluster live;
    bool ok = prefix_connect(s->ctl, &client, ret_error) &&
              prefix_cluster_read(client, &live, ret_error) &&
              (live.id != s->catalog.timeline.id.cluster_id ||
               archive_await(s, live.revision, ret_error));
    client_close(client);
    return ok;
}

bool prefix_restore(struct source *s, const struct plan *plan, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &s->ctl->args;
    struct prefix *p = calloc(1, sizeof *p);
    struct replay *replay;
    if (p == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    p->source = s;
    p->prefix = ctl_flag_slice(args, &restore_prefix_flag);
    p->is_dry = ctl_flag_bool(args, &restore_dry_run_flag);
    p->overwrites = ctl_flag_bool(args, &restore_overwrite_flag);
    p->includes_leased = ctl_flag_bool(args, &restore_with_leased_flag);
    arena_init(&p->arena, ARENA_BYTES_MAX);
    arena_init(&p->batch_arena, ARENA_BYTES_MAX);
    bool ok = prefix_connect(s->ctl, &p->client, ret_error) &&
              prefix_cluster_read(p->client, &p->start, ret_error);
    if (ok && (ok = prefix_replay(s, plan, &replay, ret_error))) {
        ok = restore(p, replay, ret_error);
        replay_close(replay);
    }
    client_close(p->client);
    arena_done(&p->arena);
    arena_done(&p->batch_arena);
    free(p);
    return ok;
}
