/* Each host has a client that appends to the tree of writes (oracle.h). The key "head" holds the
 * number of the last write, and each write also leaves a key of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "rpc.pb-c.h"
#include "tests/sim/operator/world.h"

enum { PAUSE_US = 300000, NUMBER_BYTES = 16, POLL_MS = 10 };

static void write_begin(struct world_host *h);

static ProtobufCBinaryData bytes_of(const char *text)
{
    return (ProtobufCBinaryData){ .data = (uint8_t *)(uintptr_t)text, .len = strlen(text) };
}

static uint32_t head_of(const Etcdserverpb__RangeResponse *range)
{
    char text[NUMBER_BYTES] = "0";
    if (range->n_kvs > 0 && range->kvs[0]->value.len < sizeof text)
        slice_copy_text(text, slice_of(range->kvs[0]->value.data, range->kvs[0]->value.len));
    return (uint32_t)strtoul(text, NULL, 10);
}

static void ack_report(struct world_host *h, uint32_t id,
                       const Etcdserverpb__ResponseHeader *header)
{
    struct oracle_ack ack = { .write = id,
                              .host = h->host->index,
                              .cluster_id = header->cluster_id,
                              .term = header->raft_term,
                              .revision = header->revision,
                              .needs_record = true };
    WORLD_EACH_AT (peer, h->world, h->site) {
        ack.healthy_us = peer->healthy_us > ack.healthy_us ? peer->healthy_us : ack.healthy_us;
        ack.needs_record &= peer->is_unseen && h->world->oracle.writes[id].sent_us > peer->wiped_us;
    }
    h->acked = h->world->heads[h->site] = id;
    oracle_on_ack(&h->world->oracle, &ack);
}

static void on_written(struct scenario_op *op)
{
    struct world_host *h = op->owner;
    uint32_t id = h->write;
    h->write = 0;
    if (!op->response.is_ok)
        return;
    Etcdserverpb__TxnResponse *r =
        etcdserverpb__txn_response__unpack(NULL, op->call.response.size, op->call.response.data);
    ASSERT(r && r->header && r->n_responses > 0);
    h->served_us = h->world->sim->now_us;
    if (r->succeeded) {
        ack_report(h, id, r->header);
    } else {
        h->world->heads[h->site] = head_of(r->responses[0]->response_range);
        write_begin(h);
    }
    etcdserverpb__txn_response__free_unpacked(r, NULL);
}

static void write_begin(struct world_host *h)
{
    struct world *w = h->world;
    uint32_t parent = w->heads[h->site];
    char key[NUMBER_BYTES], expected[NUMBER_BYTES], value[NUMBER_BYTES];
    if (!w->is_writing)
        return;
    h->write = oracle_write_begin(&w->oracle, parent);
    snprintf(key, sizeof key, ORACLE_KEY_FORMAT, h->write);
    snprintf(expected, sizeof expected, "%u", parent);
    snprintf(value, sizeof value, "%u", h->write);
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT; /* version 0: it is absent */
    Etcdserverpb__PutRequest puts[2] = { ETCDSERVERPB__PUT_REQUEST__INIT,
                                         ETCDSERVERPB__PUT_REQUEST__INIT };
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[3] = { ETCDSERVERPB__REQUEST_OP__INIT,
                                       ETCDSERVERPB__REQUEST_OP__INIT,
                                       ETCDSERVERPB__REQUEST_OP__INIT };
    compare.key = get.key = puts[0].key = bytes_of("head");
    if (parent != 0) {
        compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
        compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
        compare.value = bytes_of(expected);
    }
    puts[0].value = bytes_of(value);
    puts[1].key = bytes_of(key);
    for (size_t i = 0; i < 2; i++) {
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &puts[i];
    }
    ops[2].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    ops[2].request_range = &get;
    Etcdserverpb__Compare *compares[] = { &compare };
    Etcdserverpb__RequestOp *list[] = { &ops[0], &ops[1], &ops[2] };
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_compare = txn.n_failure = 1;
    txn.n_success = 2;
    txn.compare = compares;
    txn.success = list;
    txn.failure = list + 2;
    struct scenario_op *op =
        scenario_begin(w->run, h->host->index, "/etcdserverpb.KV/Txn", &txn.base);
    op->done = on_written;
    op->owner = h;
    h->write = op->is_done ? 0 : h->write;
}

void writers_turn(struct world *w)
{
    WORLD_EACH (h, w) {
        if (h->write != 0 || w->sim->now_us < h->write_us || !h->host->daemon)
            continue;
        h->write_us = w->sim->now_us + PAUSE_US + prng_below(&w->run->rng, PAUSE_US);
        write_begin(h);
    }
}

void writers_put_untracked(struct world_host *h)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = bytes_of("untracked");
    if (h->host->daemon)
        scenario_begin(h->world->run, h->host->index, "/etcdserverpb.KV/Put", &put.base);
}

bool writers_read(struct world_host *h, struct oracle_state *ret_state)
{
    struct world *w = h->world;
    Etcdserverpb__RangeRequest get = ETCDSERVERPB__RANGE_REQUEST__INIT;
    get.key = bytes_of(ORACLE_KEY_PREFIX);
    get.range_end = bytes_of("x");
    const struct scenario_op *op =
        scenario_begin(w->run, h->host->index, "/etcdserverpb.KV/Range", &get.base);
    while (!op->is_done && !w->sim->has_failed)
        world_advance(w, POLL_MS);
    if (!op->response.is_ok)
        return false;
    Etcdserverpb__RangeResponse *r =
        etcdserverpb__range_response__unpack(NULL, op->call.response.size, op->call.response.data);
    *ret_state = (struct oracle_state){ .count = 0 };
    for (size_t i = 0; i < r->n_kvs; i++)
        oracle_state_add(&w->oracle, ret_state, slice_of(r->kvs[i]->key.data, r->kvs[i]->key.len),
                         r->kvs[i]->mod_revision);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    return true;
}
