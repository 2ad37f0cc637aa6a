/* Fuzzes the gateway's JSON codec. Any text that parses must yield a message that can be serialized
 * again. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "cluster.pb-c.h"
#include "proto/pb_arena.h"
#include "rpc/http/json_read.h"
#include "rpc/http/json_write.h"
#include "server/services/methods.h"
#include "tests/fuzz/fuzz.h"

enum { CHUNK_BYTES = 2 * JSON_STEP_BYTES };

static const ProtobufCMessageDescriptor *const types[] = {
    &etcdserverpb__txn_request__descriptor,
    &etcdserverpb__range_request__descriptor,
    &etcdserverpb__member__descriptor,
};

/* Numbers from 128 up select the request type of any gateway method. */
static const ProtobufCMessageDescriptor *type_of(uint8_t number)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    if (number >= 128 && methods[(number - 128u) % count].json_path)
        return methods[(number - 128u) % count].request;
    return types[number % (sizeof types / sizeof types[0])];
}

static void write_all(const ProtobufCMessageDescriptor *type, struct slice wire, bool must_be_valid)
{
    struct json_write *w = malloc(sizeof *w);
    uint8_t *text = malloc(CHUNK_BYTES); /* on the heap, so that the sanitizer detects overruns */
    ASSERT(w && text);
    json_write_begin(w, type, wire);
    while (!json_write_is_done(w)) {
        struct buffer chunk = buffer_fixed(text, CHUNK_BYTES);
        json_write(w, &chunk);
        ASSERT(!chunk.has_overflowed);
    }
    ASSERT(!w->is_bad || !must_be_valid);
    free(text);
    free(w);
}

/* The first byte selects the message type, and the rest is JSON text. The same bytes are also
 * treated as an encoded message. */
static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    const ProtobufCMessageDescriptor *type = type_of(fuzz_u8(&r));
    size_t capacity = JSON_WIRE_BYTES_MAX(r.left.size);
    uint8_t *wire = malloc(capacity);
    size_t size;
    char error[JSON_ERROR_BYTES];
    struct arena arena;
    arena_init(&arena, (size_t)64 << 20);
    write_all(type, r.left, false);
    if (json_read(type, r.left, wire, capacity, &size, error)) {
        struct slice packed;
        ProtobufCMessage *message = pb_arena_unpack(&arena, type, slice_of(wire, size));
        ASSERT(message);
        ASSERT(pb_arena_pack(&arena, message, &packed));
        write_all(type, packed, true);
    } else {
        /* JSON_WIRE_BYTES_MAX must always be enough. */
        ASSERT(strcmp(error, "etcdserver: request is too large") != 0);
    }
    arena_done(&arena);
    free(wire);
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const char txn[] =
        "\x30{\"compare\":[{\"result\":\"GREATER\",\"target\":1,\"key\":\"Zm9v\",\"lease\":\"-1\"}]"
        ","
        "\"success\":[{\"request_put\":{\"key\":\"Zm9v\",\"value\":\"YmE=\",\"prevKv\":true}},{}],"
        "\"failure\":[{\"requestTxn\":{\"x\":[1.5e3,null,{\"y\":\"\\u00e9\"}]}}]}";
    static const char range[] =
        "1{\"key\":\"_-8\",\"limit\":1.0e2,\"sort_order\":\"DESCEND\",\"revision\":\"12\"}";
    static const char member[] = "2{\"ID\":\"18446744073709551615\",\"name\":\"\\ud83d\\ude00\\n\","
                                 "\"peerURLs\":[\"a\",\"\"]}";
    add(owner, "txn", slice_of(txn, sizeof txn - 1));
    add(owner, "range", slice_of(range, sizeof range - 1));
    add(owner, "member", slice_of(member, sizeof member - 1));
}

const struct fuzz_target fuzz_json = { "json", 20000, run, seeds, NULL };
