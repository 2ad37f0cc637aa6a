#include "tools/bench/watch.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "rpc/http/grpc_codec.h"
#include "watch.pb-c.h"

enum { EVENTS = 3, STREAM_BYTES = 4096 };

static uint8_t value[300]; /* its length needs a two-byte varint */

/* Appends a response with gRPC's prefix. */
static size_t append(uint8_t *stream, size_t at, const Etcdserverpb__WatchResponse *response)
{
    size_t size = protobuf_c_message_pack(&response->base, stream + at + GRPC_PREFIX_BYTES);
    grpc_prefix_put(stream + at, (uint32_t)size);
    cr_assert_lt(at + GRPC_PREFIX_BYTES + size, STREAM_BYTES);
    return at + GRPC_PREFIX_BYTES + size;
}

static size_t make_stream(uint8_t *stream)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__WatchResponse created = ETCDSERVERPB__WATCH_RESPONSE__INIT;
    Etcdserverpb__WatchResponse changed = ETCDSERVERPB__WATCH_RESPONSE__INIT;
    Etcdserverpb__WatchResponse canceled = ETCDSERVERPB__WATCH_RESPONSE__INIT;
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Event event = MVCCPB__EVENT__INIT;
    Mvccpb__Event *events[EVENTS] = { &event, &event, &event };
    header.revision = 12345;
    kv.value = (ProtobufCBinaryData){ sizeof value, value };
    event.kv = &kv;
    created.header = changed.header = canceled.header = &header;
    created.created = true;
    changed.watch_id = 300;
    changed.events = events;
    changed.n_events = EVENTS;
    canceled.canceled = true;
    size_t size = append(stream, 0, &created);
    size = append(stream, size, &changed);
    size = append(stream, size, &changed);
    return append(stream, size, &canceled);
}

Test(bench_watch, counts_events_in_chunks_of_any_size)
{
    uint8_t stream[STREAM_BYTES];
    size_t size = make_stream(stream);
    for (size_t chunk = 1; chunk <= size; chunk += 7) {
        struct bench_watch w = { 0 };
        for (size_t at = 0; at < size; at += chunk)
            bench_watch_read(&w, slice_of(stream + at, chunk < size - at ? chunk : size - at));
        cr_assert_eq(w.created, 1);
        cr_assert_eq(w.events, 2 * EVENTS);
        cr_assert_eq(w.canceled, 1);
    }
}

Test(bench_watch, tolerates_corrupt_input)
{
    uint8_t stream[STREAM_BYTES];
    size_t size = make_stream(stream);
    for (size_t i = 0; i < 8 * size; i++) {
        struct bench_watch w = { 0 };
        uint8_t *flipped = malloc(size); /* exact size, so that sanitizers catch overruns */
        memcpy(flipped, stream, size);
        flipped[i / 8] ^= (uint8_t)(1 << i % 8);
        bench_watch_read(&w, slice_of(flipped, size));
        free(flipped);
    }
}
