#include "tests/fuzz/member/recipe.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/varint.h"
#include "proto/pb_arena.h"
#include "rpc/http/json_read.h"
#include "tests/fuzz/member/cluster.h"
#include "tests/fuzz/member/harness.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* Each value starts a range of bytes with the same meaning. */
enum { OP_FIELD = 0, OP_END = 0xb0, OP_REPEAT = 0xd8, OP_NEST = 0xec, OP_RAW = 0xfc };
enum { NUMBER_SMALL = 0, NUMBER_STATE = 0x90, NUMBER_EDGE = 0xa8, NUMBER_POWER = 0xc0 };
enum { NUMBER_LITERAL = 0xf8 };
enum { TEXT_FOR_FIELD = 0, TEXT_WORD = 0x80, TEXT_LONG = 0x98, TEXT_LITERAL = 0xc0 };

enum {
    TEXT_BITS = 14,
    TEXT_BYTES_MAX = (1 << TEXT_BITS) + 2048,
    REPEAT_BITS = 10,
    NEST_BITS = 8,
    DEPTH_MAX = PB_DEPTH_MAX + 64,
    CYCLE_FIELDS_MAX = 3,
    RANDOM_BYTES_MAX = 48,
    /* No instruction starts past this size, leaving space for one string and the open levels. */
    FULL_BYTES = RECIPE_MESSAGE_BYTES_MAX - TEXT_BYTES_MAX - 8 * DEPTH_MAX,
};

/* ---- values ---- */

size_t recipe_size(struct recipe *r, unsigned bits)
{
    uint8_t choice = fuzz_u8(&r->bytes);
    if (choice < 0x40)
        return choice % 8u;
    int offset = (int8_t)fuzz_u8(&r->bytes);
    int size = (1 << choice % (bits + 1)) + (choice < 0xc0 ? offset % 3 : offset / 2);
    return (size_t)abs(size);
}

static uint64_t state_number(uint8_t choice)
{
    struct node_status s = node_status(harness_node());
    const uint64_t numbers[] = {
        s.member_id, s.cluster_id, s.raft.term, s.last_index,
        (uint64_t)keyspace_state(node_keyspace(harness_node()))->revision
    };
    return numbers[choice % COUNT(numbers)];
}

static uint64_t number_take(struct recipe *r)
{
    static const uint64_t edges[] = { UINT64_MAX, INT64_MAX, 1ull << 63, UINT32_MAX, INT32_MAX };
    uint8_t choice = fuzz_u8(&r->bytes);
    if (choice < NUMBER_STATE)
        return choice % 8u + (choice % 16 < 8 ? 0 : r->round);
    if (choice < NUMBER_EDGE)
        return state_number(choice);
    if (choice < NUMBER_POWER)
        return edges[choice % COUNT(edges)];
    if (choice < NUMBER_LITERAL) {
        uint64_t power = (uint64_t)1 << fuzz_u8(&r->bytes) % 64;
        return power + (uint64_t)(int8_t)fuzz_u8(&r->bytes);
    }
    uint64_t number = 0;
    for (unsigned i = 0; i <= choice % 8u; i++)
        number |= (uint64_t)fuzz_u8(&r->bytes) << 8 * i;
    return number;
}

/* A field takes its words from the first row whose `part` is a substring of the field's name. */
/* clang-format off */
static const struct words {
    const char *part;
    const char *words[8];
} dictionary[] = {
    { "range_end", { "\\0", "app0", "app/b", "app/\xff", "app1", "b", "z", "" } },
    { "key",       { "app/a", "app/b", "app/", "app/l/2", "a", "app0", "secret/1", "\\0" } },
    { "name",      { "app", "root", "app/l", "secret", "u", "app/", "app/a", "" } },
    { "user",      { "app", "root", "u", "app", "root", "u", "a", "" } },
    { "role",      { "app", "root", "r", "app", "root", "r", "a", "" } },
    { "assword",   { CLUSTER_PASSWORD, "wrong", "$2a$04$", CLUSTER_PASSWORD, "a", "b", "c", "" } },
    { "URL",       { HARNESS_LEARNER_URL, "http://a:3", "https://[::1]:4", "unix://a", "http://", "a",
                     "http://127.0.0.1:2380", "" } },
    { "url",       { HARNESS_LEARNER_URL, "http://a:3", "https://[::1]:4", "unix://a", "http://", "a",
                     "http://127.0.0.1:2380", "" } },
    { "header",    { "true", "gzip", "1m", "2S", "http://a", "100-continue", "close", "Bearer " } },
    { "page",      { "/health", "/readyz", "/livez", "/metrics", "/version", "/debug/vars",
                     "/console/", "/v3/" } },
    { "",          { "a", "3.6", "rpc.proto", "etcdserverpb.KV", "\"\\\n\x01", "\xc3\xa9", "\xff",
                     "" } },
};
/* clang-format on */

static struct slice word_of(const struct words *row, unsigned choice)
{
    const char *word = row->words[choice % COUNT(row->words)];
    return strcmp(word, "\\0") == 0 ? slice_of("", 1) : slice_of_text(word);
}

static const struct words *words_for(const char *name)
{
    const struct words *row = dictionary;
    while (!strstr(name, row->part))
        row++;
    return row;
}

struct slice recipe_text(struct recipe *r, const char *name)
{
    static uint8_t text[TEXT_BYTES_MAX];
    uint8_t choice = fuzz_u8(&r->bytes);
    if (choice >= TEXT_LITERAL)
        return fuzz_take(&r->bytes, (size_t)choice - TEXT_LITERAL);
    if (choice >= TEXT_WORD && choice < TEXT_LONG)
        return word_of(&dictionary[choice % COUNT(dictionary)], fuzz_u8(&r->bytes));
    struct slice word = word_of(words_for(name), choice);
    size_t size = word.size;
    memcpy(text, word.data, size);
    if (choice % 16 >= 8 && r->round > 0)
        size += (size_t)snprintf((char *)text + size, sizeof text - size, "%u", r->round);
    if (choice < TEXT_LONG)
        return slice_of(text, size);
    /* Keep the word as a prefix, so that a long key can fall within the limited user's prefix. */
    size_t long_size = recipe_size(r, TEXT_BITS) + r->round % 1024;
    uint8_t padding = fuzz_u8(&r->bytes);
    if (long_size > size)
        memset(text + size, padding, long_size - size);
    return slice_of(text, long_size);
}

/* ---- messages ---- */

static struct fuzz_writer output;

static void put_varint(uint64_t value)
{
    uint8_t bytes[VARINT_BYTES_MAX];
    fuzz_put(&output, slice_of(bytes, (size_t)(varint_put(bytes, value) - bytes)));
}

static size_t submessage_begin(const ProtobufCFieldDescriptor *f)
{
    put_varint(f->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    return output.size;
}

/* Inserts the length in its shortest form, as real clients do. */
static void submessage_end(size_t begin)
{
    size_t size = output.size - begin;
    put_varint(size);
    memmove(output.bytes + output.size - size, output.bytes + begin, size);
    varint_put(output.bytes + begin, size);
}

static bool is_fixed64(const ProtobufCFieldDescriptor *f)
{
    return f->type == PROTOBUF_C_TYPE_FIXED64 || f->type == PROTOBUF_C_TYPE_SFIXED64;
}

static void put_message(struct recipe *r, const ProtobufCMessageDescriptor *type, unsigned depth);

static void put_field(struct recipe *r, const ProtobufCFieldDescriptor *f, unsigned depth)
{
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        size_t begin = submessage_begin(f);
        put_message(r, f->descriptor, depth + 1);
        submessage_end(begin);
    } else if (f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_BYTES) {
        struct slice text = recipe_text(r, f->name);
        put_varint(f->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
        put_varint(text.size);
        fuzz_put(&output, text);
    } else if (is_fixed64(f)) {
        uint8_t bytes[8];
        put_le64(bytes, number_take(r));
        put_varint(f->id << 3 | PROTOBUF_C_WIRE_TYPE_64BIT);
        fuzz_put(&output, slice_of(bytes, sizeof bytes));
    } else {
        put_varint(f->id << 3 | PROTOBUF_C_WIRE_TYPE_VARINT);
        put_varint(number_take(r));
    }
}

static void put_repeated(struct recipe *r, const ProtobufCMessageDescriptor *type, unsigned depth)
{
    size_t count = recipe_size(r, REPEAT_BITS);
    const ProtobufCFieldDescriptor *f = &type->fields[fuzz_u8(&r->bytes) % type->n_fields];
    const struct recipe start = *r;
    for (unsigned i = 0; i < count && output.size < FULL_BYTES; i++) {
        *r = (struct recipe){ start.bytes, start.round + i };
        put_field(r, f, depth);
    }
    r->round = start.round;
}

/* Finds a path of fields from one type to another, trying field number `first` first. Returns its
 * length, or 0 if there is none. */
static unsigned path_find(const ProtobufCMessageDescriptor *from,
                          const ProtobufCMessageDescriptor *to, unsigned first,
                          const ProtobufCFieldDescriptor **path, unsigned length_max)
{
    for (unsigned i = 0; i < from->n_fields && length_max > 0; i++) {
        const ProtobufCFieldDescriptor *f = path[0] = &from->fields[(first + i) % from->n_fields];
        if (f->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        if (f->descriptor == to)
            return 1;
        unsigned length = path_find(f->descriptor, to, first, path + 1, length_max - 1);
        if (length > 0)
            return 1 + length;
    }
    return 0;
}

static void put_nested(struct recipe *r, const ProtobufCMessageDescriptor *type, unsigned first,
                       unsigned depth)
{
    const ProtobufCFieldDescriptor *cycle[CYCLE_FIELDS_MAX];
    size_t begins[DEPTH_MAX];
    unsigned length = path_find(type, type, first, cycle, CYCLE_FIELDS_MAX);
    size_t levels = length * recipe_size(r, NEST_BITS);
    if (length == 0)
        return;
    while (depth + levels > DEPTH_MAX)
        levels -= length;
    for (size_t i = 0; i < levels; i++)
        begins[i] = submessage_begin(cycle[i % length]);
    if (levels > 0)
        put_message(r, type, depth + (unsigned)levels);
    while (levels > 0)
        submessage_end(begins[--levels]);
}

static void put_message(struct recipe *r, const ProtobufCMessageDescriptor *type, unsigned depth)
{
    while (r->bytes.left.size > 0 && depth < DEPTH_MAX && output.size < FULL_BYTES) {
        uint8_t op = fuzz_u8(&r->bytes);
        if (op >= OP_RAW)
            fuzz_put(&output, fuzz_take(&r->bytes, fuzz_u8(&r->bytes)));
        else if (type->n_fields == 0 || (op >= OP_END && op < OP_REPEAT))
            return;
        else if (op >= OP_NEST)
            put_nested(r, type, op, depth);
        else if (op >= OP_REPEAT)
            put_repeated(r, type, depth);
        else
            put_field(r, &type->fields[op % type->n_fields], depth);
    }
}

struct slice recipe_message(struct recipe *r, const ProtobufCMessageDescriptor *type)
{
    output.size = 0;
    put_message(r, type, 0);
    ASSERT(output.size < RECIPE_MESSAGE_BYTES_MAX);
    return slice_of(output.bytes, output.size);
}

/* ---- writing recipes ---- */

void recipe_put_text(struct fuzz_writer *w, struct slice text)
{
    ASSERT(text.size <= UINT8_MAX - TEXT_LITERAL);
    fuzz_put_u8(w, TEXT_LITERAL + (unsigned)text.size);
    fuzz_put(w, text);
}

/* Reads a varint leniently: json_read pads lengths, which varint_get rejects. */
static uint64_t wire_varint(struct fuzz_reader *wire)
{
    uint64_t value = 0;
    for (unsigned shift = 0, byte = 0x80; byte & 0x80; shift += 7) {
        byte = fuzz_u8(wire);
        value |= (uint64_t)(byte & 0x7f) << shift;
    }
    return value;
}

static void recipe_put_number(struct fuzz_writer *w, uint64_t number)
{
    uint8_t bytes[8];
    put_le64(bytes, number);
    fuzz_put_u8(w, number < 8 ? (unsigned)number : NUMBER_LITERAL + 7);
    fuzz_put(w, slice_of(bytes, number < 8 ? 0 : sizeof bytes));
}

static void recipe_put_wire(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                            struct fuzz_reader wire)
{
    while (wire.left.size > 0) {
        const ProtobufCFieldDescriptor *f =
            protobuf_c_message_descriptor_get_field(type, (unsigned)(wire_varint(&wire) >> 3));
        ASSERT(f);
        fuzz_put_u8(w, OP_FIELD + (unsigned)(f - type->fields));
        uint64_t value = is_fixed64(f) ? get_le64(fuzz_take(&wire, 8).data) : wire_varint(&wire);
        if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
            recipe_put_wire(w, f->descriptor, (struct fuzz_reader){ fuzz_take(&wire, value) });
            fuzz_put_u8(w, OP_END);
        } else if (f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_BYTES) {
            recipe_put_text(w, fuzz_take(&wire, value));
        } else {
            recipe_put_number(w, value);
        }
    }
}

void recipe_put_json(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                     const char *json)
{
    char text[256];
    uint8_t wire[JSON_WIRE_BYTES_MAX(sizeof text)];
    char error[JSON_ERROR_BYTES];
    size_t size = strcspn(json, "#");
    const char *hex = json + size + (json[size] == '#');
    ASSERT(size <= sizeof text);
    for (size_t i = 0; i < size; i++)
        text[i] = json[i] == '\'' ? '"' : json[i];
    ASSERT(json_read(type, slice_of(text, size), wire, sizeof wire, &size, error));
    recipe_put_wire(w, type, (struct fuzz_reader){ slice_of(wire, size) });
    if (*hex == '\0')
        return;
    fuzz_put_u8(w, OP_RAW);
    fuzz_put_u8(w, (unsigned)strlen(hex) / 2);
    for (; *hex != '\0'; hex += 2)
        fuzz_put_u8(w, (unsigned)strtoul((char[]){ hex[0], hex[1], '\0' }, NULL, 16));
}

void recipe_put_generic(struct fuzz_writer *w, unsigned field)
{
    static const uint8_t rest[] = { 0, 1, 1, 2, 2, 1, 1 };
    fuzz_put_u8(w, OP_FIELD + field);
    fuzz_put(w, slice_of(rest, sizeof rest));
}

/* Writes operands that make recipe_size return roughly one of its four largest powers of two. */
static void recipe_put_large(struct fuzz_writer *w, unsigned bits, struct prng *prng)
{
    unsigned power = bits - (unsigned)prng_below(prng, 4);
    unsigned choice = 0x40 + (unsigned)prng_below(prng, 0xc0 - bits);
    while (choice % (bits + 1) != power)
        choice++;
    fuzz_put_u8(w, choice);
    fuzz_put_u8(w, (uint8_t)prng_next(prng));
}

void recipe_put_random(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                       struct prng *prng)
{
    unsigned field = type && type->n_fields > 0 ? (unsigned)prng_below(prng, type->n_fields) : 0;
    if (type && type->n_fields > 0 && type->fields[field].label == PROTOBUF_C_LABEL_REPEATED) {
        if (prng_below(prng, 8) == 0) {
            fuzz_put_u8(w, OP_NEST + field % (OP_RAW - OP_NEST));
            recipe_put_large(w, NEST_BITS, prng);
        }
        if (prng_below(prng, 2) == 0) {
            fuzz_put_u8(w, OP_REPEAT);
            recipe_put_large(w, REPEAT_BITS, prng);
            fuzz_put_u8(w, field);
        }
    }
    for (uint64_t left = 1 + prng_below(prng, RANDOM_BYTES_MAX); left > 0; left--)
        fuzz_put_u8(w, (uint8_t)prng_next(prng));
}
