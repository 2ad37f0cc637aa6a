/* Compares the keys of both clusters while replication continues. Each page is read from both at
 * the target's latest revision, where the target can count the remaining keys cheaply. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tools/ctl/migrate/migrate.h"

enum { PAGE_KEYS = 500, PRINTED_MAX = 20 };

static const struct slice lowest_key = { (const uint8_t *)"", 1 };

/* Reads the next page, up to but excluding `end`. An `end` of lowest_key means no upper bound. */
static bool page_read(struct migration *m, struct client *client, struct slice end,
                      Etcdserverpb__RangeResponse **ret_page, struct client_error *ret_why)
{
    const struct migrate_compare *c = &m->compare;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(c->next ? slice_of(c->next, c->next_size) : lowest_key);
    request.range_end = pb_of_slice(end);
    request.limit = PAGE_KEYS;
    request.revision = c->revision;
    if (!migrate_call(m, client, &client_kv_range, &request.base, &response, ret_why))
        return false;
    *ret_page = (Etcdserverpb__RangeResponse *)response;
    return true;
}

static bool is_same(const Mvccpb__KeyValue *a, const Mvccpb__KeyValue *b)
{
    return slice_equal(slice_of_pb(a->key), slice_of_pb(b->key)) &&
           slice_equal(slice_of_pb(a->value), slice_of_pb(b->value)) &&
           a->create_revision == b->create_revision && a->mod_revision == b->mod_revision &&
           a->version == b->version && a->lease == b->lease;
}

static void print_difference(struct migration *m, ProtobufCBinaryData key, const char *what)
{
    struct migrate_compare *c = &m->compare;
    if (c->different++ < PRINTED_MAX)
        fprintf(m->ctl->out, "DIFFERENT at revision %" PRId64 ": %.*s %s\n", c->revision,
                (int)key.len, (const char *)key.data, what);
}

/* Merges two pages in key order. Keys after the end of the shorter page are left for the next
 * one. */
static void pages_compare(struct migration *m, const Etcdserverpb__RangeResponse *source_page,
                          const Etcdserverpb__RangeResponse *target_page, size_t *ret_source,
                          size_t *ret_target)
{
    size_t i = 0;
    size_t k = 0;
    while (i < source_page->n_kvs || k < target_page->n_kvs) {
        if ((i == source_page->n_kvs && source_page->more) ||
            (k == target_page->n_kvs && target_page->more))
            break;
        int order = i == source_page->n_kvs ? 1
                    : k == target_page->n_kvs
                        ? -1
                        : slice_compare(slice_of_pb(source_page->kvs[i]->key),
                                        slice_of_pb(target_page->kvs[k]->key));
        if (order < 0)
            print_difference(m, source_page->kvs[i]->key, "is missing from the target");
        else if (order > 0)
            print_difference(m, target_page->kvs[k]->key, "is only in the target");
        else if (!is_same(source_page->kvs[i], target_page->kvs[k]))
            print_difference(m, source_page->kvs[i]->key,
                             "has a different value, version or lease");
        i += order <= 0;
        k += order >= 0;
        m->compare.keys++;
    }
    *ret_source = i;
    *ret_target = k;
}

static void pass_end(struct migrate_compare *c)
{
    free(c->next);
    c->next = NULL;
    c->revision = 0;
}

/* Moves the cursor past the last key that was compared. */
static bool pass_advance(struct migrate_compare *c, const Etcdserverpb__RangeResponse *source_page,
                         size_t i, const Etcdserverpb__RangeResponse *target_page, size_t k)
{
    const ProtobufCBinaryData *last = i > 0 ? &source_page->kvs[i - 1]->key : NULL;
    if (k > 0 && (last == NULL ||
                  slice_compare(slice_of_pb(target_page->kvs[k - 1]->key), slice_of_pb(*last)) > 0))
        last = &target_page->kvs[k - 1]->key;
    free(c->next);
    c->next = NULL;
    if (last == NULL || (i == source_page->n_kvs && k == target_page->n_kvs && !source_page->more &&
                         !target_page->more)) {
        c->passes++;
        c->revision = 0;
        return true;
    }
    c->next = calloc(1, last->len + 1);
    if (c->next == NULL)
        return false;
    memcpy(c->next, last->data, last->len);
    c->next_size = last->len + 1;
    return true;
}

/* etcd counts all keys up to the end of a range, even those beyond the limit. Holdfast is therefore
 * queried first, and etcd only up to the last key that Holdfast returned. */
static bool pages_read(struct migration *m, Etcdserverpb__RangeResponse **ret_source,
                       Etcdserverpb__RangeResponse **ret_target, struct client_error *ret_why)
{
    bool is_to_etcd = m->target_is_etcd;
    Etcdserverpb__RangeResponse **first = is_to_etcd ? ret_source : ret_target;
    if (!page_read(m, is_to_etcd ? m->source : m->target, lowest_key, first, ret_why))
        return false;
    struct slice end = lowest_key;
    uint8_t *successor = NULL;
    if ((*first)->more && (*first)->n_kvs > 0) {
        ProtobufCBinaryData last = (*first)->kvs[(*first)->n_kvs - 1]->key;
        successor = calloc(1, last.len + 1);
        if (successor == NULL)
            return false;
        memcpy(successor, last.data, last.len);
        end = slice_of(successor, last.len + 1);
    }
    bool ok = page_read(m, is_to_etcd ? m->target : m->source, end,
                        is_to_etcd ? ret_target : ret_source, ret_why);
    free(successor);
    return ok;
}

static bool page_compare(struct migration *m, struct client_error *ret_why)
{
    struct migrate_compare *c = &m->compare;
    Etcdserverpb__RangeResponse *source_page = NULL;
    Etcdserverpb__RangeResponse *target_page = NULL;
    size_t i = 0;
    size_t k = 0;
    c->revision = m->revision;
    bool ok = pages_read(m, &source_page, &target_page, ret_why);
    if (ok) {
        pages_compare(m, source_page, target_page, &i, &k);
        ok = pass_advance(c, source_page, i, target_page, k);
    }
    if (source_page != NULL)
        protobuf_c_message_free_unpacked(&source_page->base, NULL);
    if (target_page != NULL)
        protobuf_c_message_free_unpacked(&target_page->base, NULL);
    return ok;
}

bool migrate_compare_step(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
{
    struct migrate_compare *c = &m->compare;
    struct client_error why = { .code = GRPC_RESOURCE_EXHAUSTED, .message = "out of memory" };
    uint64_t end_ms = clock_now_ms() + budget_ms;
    if (c->revision == 0) {
        c->revision = m->revision;
        c->keys = 0;
    }
    bool ok;
    do
        ok = page_compare(m, &why);
    while (ok && c->revision != 0 && clock_now_ms() < end_ms);
    /* If the source has compacted the revision, the next step uses a newer one. */
    if (!ok && why.code != GRPC_OUT_OF_RANGE) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    return true;
}

void migrate_compare_restart(struct migrate_compare *c)
{
    pass_end(c);
    c->passes = 0;
}
