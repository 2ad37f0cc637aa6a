#include "tests/fuzz/step.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "rpc/http/json_read.h"
#include "tests/fuzz/whole.h"

#define MARK "\xf5\xf6"

enum { MARK_BYTES = 2, STEPS_MAX = 100, DEPTH_MAX = 8, MADE_BYTES_MAX = 8000, RECIPE_END = 0xc0 };

void steps_run(struct slice input, void (*take)(struct step *step))
{
    struct fuzz_reader r = { input };
    for (int i = 0; i < STEPS_MAX && r.left.size > 0 && !whole_has_stopped(); i++) {
        const uint8_t *mark = memmem(r.left.data, r.left.size, MARK, MARK_BYTES);
        size_t size = mark ? (size_t)(mark - r.left.data) : r.left.size;
        struct step step = { .bytes = { fuzz_take(&r, size) } };
        fuzz_take(&r, MARK_BYTES);
        step.head = fuzz_u8(&step.bytes);
        take(&step);
        if (step.head & STEP_ONE_TURN)
            whole_turn();
        else if (!(step.head & STEP_NO_TURN))
            whole_settle();
    }
}

/* ---- recipes: a byte for the field, a byte for its value, and so on ---- */

static void put_varint(struct fuzz_writer *w, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        fuzz_put_u8(w, (unsigned)(value & 0x7f) | 0x80);
    fuzz_put_u8(w, (unsigned)value);
}

/* Small ones, the member's own id, and those around the powers of two. */
static uint64_t number_take(struct fuzz_reader *r)
{
    static const uint64_t edges[] = { UINT64_MAX, INT64_MAX, 1ull << 63, UINT32_MAX, INT32_MAX };
    uint8_t choice = fuzz_u8(r);
    if (choice < 0x90)
        return choice % 16;
    if (choice < 0xa0)
        return node_status(whole_node()).member_id;
    if (choice < 0xc0)
        return edges[choice % (sizeof edges / sizeof edges[0])];
    return ((uint64_t)1 << choice % 64) + (uint64_t)(int8_t)fuzz_u8(r);
}

/* Words that other steps have too, long texts, and any short ones. */
static struct slice text_take(struct fuzz_reader *r)
{
    static const char *const words[] = { "a",  "b",   "root",          "u",
                                         "",   "a/1", WHOLE_OTHER_URL, "http://127.0.0.1:3",
                                         "3.6" };
    static uint8_t same[4096 + 1];
    uint8_t choice = fuzz_u8(r);
    if (choice < 0x80)
        return slice_of_text(words[choice % (sizeof words / sizeof words[0])]);
    if (choice < 0x90)
        return slice_of("", 1);
    if (choice >= 0xc0)
        return fuzz_take(r, choice - 0xc0u);
    size_t size = (32u << choice % 8) - 1 + choice % 3u;
    return slice_of(memset(same, fuzz_u8(r), size), size);
}

static void put_made(struct fuzz_writer *w, struct fuzz_reader *r,
                     const ProtobufCMessageDescriptor *type, int depth)
{
    while (r->left.size > 0 && type->n_fields > 0 && depth < DEPTH_MAX &&
           w->size < MADE_BYTES_MAX) {
        uint8_t choice = fuzz_u8(r);
        if (choice >= RECIPE_END)
            return;
        const ProtobufCFieldDescriptor *f = &type->fields[choice % type->n_fields];
        if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
            put_varint(w, f->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
            fuzz_put_u16(w, 0);
            size_t begin = w->size;
            put_made(w, r, f->descriptor, depth + 1);
            w->bytes[begin - 2] = (uint8_t)((w->size - begin) | 0x80);
            w->bytes[begin - 1] = (uint8_t)((w->size - begin) >> 7);
        } else if (f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_BYTES) {
            struct slice text = text_take(r);
            put_varint(w, f->id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
            put_varint(w, text.size);
            fuzz_put(w, text);
        } else if (f->type == PROTOBUF_C_TYPE_FIXED64 || f->type == PROTOBUF_C_TYPE_SFIXED64) {
            uint8_t bytes[8];
            put_le64(bytes, number_take(r));
            put_varint(w, f->id << 3 | PROTOBUF_C_WIRE_TYPE_64BIT);
            fuzz_put(w, slice_of(bytes, sizeof bytes));
        } else {
            put_varint(w, f->id << 3 | PROTOBUF_C_WIRE_TYPE_VARINT);
            put_varint(w, number_take(r));
        }
    }
}

struct slice step_message(struct step *step, const ProtobufCMessageDescriptor *type)
{
    static struct fuzz_writer made;
    if (!(step->head & STEP_RECIPE))
        return fuzz_take(&step->bytes, 2 * MADE_BYTES_MAX);
    made.size = 0;
    put_made(&made, &step->bytes, type, 0);
    return slice_of(made.bytes, made.size);
}

/* ---- seeds ---- */

void step_begin(struct fuzz_writer *w, unsigned head)
{
    if (w->size > 0)
        fuzz_put(w, slice_of_text(MARK));
    fuzz_put_u8(w, head);
}

void step_put_json(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type, const char *json)
{
    char text[256];
    char error[JSON_ERROR_BYTES];
    size_t size = strlen(json);
    ASSERT(size <= sizeof text);
    for (size_t i = 0; i < size; i++)
        text[i] = json[i] == '\'' ? '"' : json[i];
    ASSERT(json_read(type, slice_of(text, size), w->bytes + w->size, sizeof w->bytes - w->size,
                     &size, error));
    w->size += size;
}

void step_put_recipe(struct fuzz_writer *w, unsigned field)
{
    static const uint8_t rest[] = { 0, 1, 1, 2, 2, 1, 1 };
    fuzz_put_u8(w, field);
    fuzz_put(w, slice_of(rest, sizeof rest));
}
