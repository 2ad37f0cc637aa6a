/* A response that is packed in parts must match protobuf-c's output. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"
#include "proto/watch_response.h"

enum { BYTES_MAX = 4096, EVENTS_MAX = 4 };

static int64_t any_number(struct prng *p)
{
    return (int64_t)(prng_next(p) >> prng_below(p, 64)) * (int64_t)prng_below(p, 2);
}

static ProtobufCBinaryData any_bytes(struct prng *p)
{
    static uint8_t bytes[200];
    return (ProtobufCBinaryData){ .len = prng_below(p, sizeof bytes), .data = bytes };
}

static Mvccpb__KeyValue any_kv(struct prng *p)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    kv.key = any_bytes(p);
    kv.create_revision = any_number(p);
    kv.mod_revision = any_number(p);
    kv.version = any_number(p);
    kv.value = any_bytes(p);
    kv.lease = any_number(p);
    return kv;
}

Test(watch_response, concatenated_parts_match_protobuf_c)
{
    struct prng p = prng_seeded(7);
    for (int round = 0; round < 5000; round++) {
        Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
        header.cluster_id = (uint64_t)any_number(&p);
        header.revision = any_number(&p);
        Mvccpb__KeyValue kvs[2 * EVENTS_MAX];
        Mvccpb__Event events[EVENTS_MAX];
        Mvccpb__Event *list[EVENTS_MAX];
        Etcdserverpb__WatchResponse response = ETCDSERVERPB__WATCH_RESPONSE__INIT;
        response.header = &header;
        response.watch_id = any_number(&p);
        response.fragment = prng_below(&p, 2) == 0;
        response.events = list;
        response.n_events = prng_below(&p, EVENTS_MAX + 1);
        uint8_t parts[BYTES_MAX];
        size_t size = watch_preamble_pack(&response, parts);
        cr_assert_eq(size, watch_preamble_size(&response));
        for (size_t i = 0; i < response.n_events; i++) {
            mvccpb__event__init(&events[i]);
            kvs[2 * i] = any_kv(&p);
            kvs[2 * i + 1] = any_kv(&p);
            events[i].type = prng_below(&p, 2) == 0 ? MVCCPB__EVENT__EVENT_TYPE__PUT
                                                    : MVCCPB__EVENT__EVENT_TYPE__DELETE;
            events[i].kv = &kvs[2 * i];
            events[i].prev_kv = prng_below(&p, 2) == 0 ? NULL : &kvs[2 * i + 1];
            list[i] = &events[i];
            size_t event_bytes = watch_event_pack(&events[i], parts + size);
            cr_assert_eq(event_bytes, watch_event_size(&events[i]));
            size += event_bytes;
        }
        uint8_t whole[BYTES_MAX];
        cr_assert_eq(protobuf_c_message_pack(&response.base, whole), size);
        cr_assert_arr_eq(whole, parts, size);
    }
}
