#include "tools/bench/request.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/varint.h"
#include "rpc/http/grpc_codec.h"

enum {
    FIELD_HEADER_BYTES_MAX = 1 + VARINT_BYTES_MAX,
    FIELDS_MAX = 12, /* most fields in any request here, nested messages included */
    WIRE_VARINT = 0,
    WIRE_BYTES = 2,
};

#define TAG(number, wire) ((uint8_t)((number) << 3 | (wire)))

static void put_varint(struct bench_request *r, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        buffer_add_byte(&r->bytes, (uint8_t)(value | 0x80));
    buffer_add_byte(&r->bytes, (uint8_t)value);
}

static void put_number_field(struct bench_request *r, uint8_t field, uint64_t value)
{
    buffer_add_byte(&r->bytes, TAG(field, WIRE_VARINT));
    put_varint(r, value);
}

static void put_bytes_header(struct bench_request *r, uint8_t field, size_t size)
{
    buffer_add_byte(&r->bytes, TAG(field, WIRE_BYTES));
    put_varint(r, size);
}

static size_t bytes_field_bytes(size_t size)
{
    return 1 + varint_size(size) + size;
}

static size_t key_bytes(const struct bench_keys *keys)
{
    return keys->prefix.size + keys->digits;
}

static void put_digits(uint8_t *to, size_t digits, uint64_t number)
{
    for (size_t i = digits; i > 0; i--) {
        to[i - 1] = (uint8_t)('0' + number % 10);
        number /= 10;
    }
}

static void add_digits(struct bench_request *r, size_t digits, uint64_t number)
{
    uint8_t *to = buffer_extend(&r->bytes, digits);
    if (to)
        put_digits(to, digits, number);
}

/* Returns the offset of the digits. */
static size_t put_key_field(struct bench_request *r, uint8_t field, const struct bench_keys *keys,
                            uint64_t number)
{
    put_bytes_header(r, field, key_bytes(keys));
    buffer_add(&r->bytes, keys->prefix);
    size_t at = r->bytes.size;
    add_digits(r, keys->digits, number);
    return at;
}

/* Starts an empty request, reserving space for the gRPC prefix (written last), the field headers
 * and small numbers, and payload_bytes of keys and values. */
static bool request_begin(struct bench_request *r, size_t payload_bytes)
{
    size_t capacity = GRPC_PREFIX_BYTES + FIELDS_MAX * FIELD_HEADER_BYTES_MAX + payload_bytes;
    if (!r->bytes.data)
        r->bytes = buffer_growable(BUFFER_UNCAPPED); /* the flags bound keys and values */
    buffer_truncate(&r->bytes, 0);
    r->digits_at = 0;
    return buffer_reserve(&r->bytes, capacity) && buffer_extend(&r->bytes, GRPC_PREFIX_BYTES);
}

static bool request_end(struct bench_request *r)
{
    grpc_prefix_put(r->bytes.data, (uint32_t)(r->bytes.size - GRPC_PREFIX_BYTES));
    return !r->bytes.has_overflowed;
}

void bench_request_done(struct bench_request *r)
{
    buffer_done(&r->bytes);
    *r = (struct bench_request){ 0 };
}

bool bench_request_empty(struct bench_request *r)
{
    return request_begin(r, 0) && request_end(r);
}

bool bench_request_put(struct bench_request *r, const struct bench_keys *keys, struct slice value)
{
    if (!request_begin(r, key_bytes(keys) + value.size))
        return false;
    size_t at = put_key_field(r, 1, keys, 0);
    put_bytes_header(r, 2, value.size);
    buffer_add(&r->bytes, value);
    r->digits_at = at;
    return request_end(r);
}

/* Writes the first key after all keys with the prefix: the prefix up to its last byte that is not
 * 0xff, with that byte incremented. Without such a byte it writes "\0", which means all keys. */
static void put_range_end(struct bench_request *r, struct slice prefix)
{
    size_t size = prefix.size;
    while (size > 0 && prefix.data[size - 1] == 0xff)
        size--;
    put_bytes_header(r, 2, size > 0 ? size : 1);
    if (size == 0) {
        buffer_add_byte(&r->bytes, 0);
        return;
    }
    buffer_add(&r->bytes, slice_of(prefix.data, size - 1));
    buffer_add_byte(&r->bytes, (uint8_t)(prefix.data[size - 1] + 1));
}

bool bench_request_range(struct bench_request *r, const struct bench_keys *keys,
                         const struct bench_range *range)
{
    if (!request_begin(r, 2 * key_bytes(keys) + 1))
        return false;
    size_t at = put_key_field(r, 1, keys, range->first);
    if (range->end > 0)
        put_key_field(r, 2, keys, range->end);
    else if (range->to_end)
        put_range_end(r, keys->prefix);
    if (range->limit > 0)
        put_number_field(r, 3, range->limit);
    if (range->serializable)
        put_number_field(r, 7, 1);
    if (range->count_only)
        put_number_field(r, 9, 1);
    r->digits_at = at;
    return request_end(r);
}

/* Compare { result = EQUAL (0, left out), target = MOD, key, mod_revision } */
static void put_compare(struct bench_request *r, const struct bench_keys *keys,
                        const struct bench_txn *txn)
{
    enum { TARGET_MOD = 2 };
    size_t size = 2 + bytes_field_bytes(key_bytes(keys)) + 1 + varint_size(txn->mod_revision);
    put_bytes_header(r, 1, size);
    put_number_field(r, 2, TARGET_MOD);
    put_key_field(r, 3, keys, txn->key);
    put_number_field(r, 6, txn->mod_revision); /* part of a oneof, so 0 is written too */
}

bool bench_request_txn(struct bench_request *r, const struct bench_keys *keys,
                       const struct bench_txn *txn)
{
    size_t key = bytes_field_bytes(key_bytes(keys));
    if (!request_begin(r, 3 * key_bytes(keys) + txn->value.size))
        return false;
    put_compare(r, keys, txn);

    size_t change = key + (txn->deletes ? 0 : bytes_field_bytes(txn->value.size));
    put_bytes_header(r, 2, bytes_field_bytes(change)); /* RequestOp in `success` */
    put_bytes_header(r, txn->deletes ? 3 : 2, change);
    put_key_field(r, 1, keys, txn->key);
    if (!txn->deletes) {
        put_bytes_header(r, 2, txn->value.size);
        buffer_add(&r->bytes, txn->value);
    }

    size_t range = key + 2;
    put_bytes_header(r, 3, bytes_field_bytes(range)); /* RequestOp in `failure` */
    put_bytes_header(r, 1, range);
    put_key_field(r, 1, keys, txn->key);
    put_number_field(r, 8, 1); /* keys_only */
    return request_end(r);
}

bool bench_request_compact(struct bench_request *r, uint64_t revision)
{
    if (!request_begin(r, 0))
        return false;
    put_number_field(r, 1, revision);
    return request_end(r);
}

bool bench_request_grant(struct bench_request *r, uint64_t ttl_s, uint64_t lease)
{
    if (!request_begin(r, 0))
        return false;
    put_number_field(r, 1, ttl_s);
    put_number_field(r, 2, lease);
    return request_end(r);
}

bool bench_request_keep_alive(struct bench_request *r, uint64_t lease)
{
    if (!request_begin(r, 0))
        return false;
    put_number_field(r, 1, lease);
    return request_end(r);
}

bool bench_request_lock(struct bench_request *r, const struct bench_keys *keys,
                        const struct bench_lock *lock)
{
    if (!request_begin(r, key_bytes(keys)))
        return false;
    put_key_field(r, 1, keys, lock->name);
    put_number_field(r, 2, lock->lease);
    return request_end(r);
}

bool bench_request_unlock(struct bench_request *r, const struct bench_keys *keys,
                          const struct bench_lock *lock)
{
    char lease[2 + 16 + 1]; /* the key of a lock is its name, a slash and the holder's lease */
    int size = snprintf(lease, sizeof lease, "/%llx", (unsigned long long)lock->lease);
    if (!request_begin(r, key_bytes(keys) + sizeof lease))
        return false;
    put_bytes_header(r, 1, key_bytes(keys) + (size_t)size);
    buffer_add(&r->bytes, keys->prefix);
    add_digits(r, keys->digits, lock->name);
    buffer_add(&r->bytes, slice_of_text(lease));
    return request_end(r);
}

bool bench_request_login(struct bench_request *r, struct slice user, struct slice password)
{
    if (!request_begin(r, user.size + password.size))
        return false;
    put_bytes_header(r, 1, user.size);
    buffer_add(&r->bytes, user);
    put_bytes_header(r, 2, password.size);
    buffer_add(&r->bytes, password);
    return request_end(r);
}

/* Repeats the request's single message until there are `count` copies. */
static bool repeat(struct bench_request *r, uint64_t count)
{
    size_t size = r->bytes.size;
    uint8_t *copies = buffer_extend(&r->bytes, size * (count - 1));
    for (uint64_t i = 0; copies && i < count - 1; i++)
        memcpy(copies + i * size, r->bytes.data, size);
    return copies != NULL;
}

bool bench_request_watches(struct bench_request *r, const struct bench_keys *keys,
                           const struct bench_watches *watches)
{
    struct bench_request create = { 0 };
    if (!request_begin(&create, 2 * key_bytes(keys) + 1))
        return false;
    uint64_t first = watches->end_key > 0 ? watches->first_key : 0;
    size_t digits_at = put_key_field(&create, 1, keys, first) - GRPC_PREFIX_BYTES;
    if (watches->end_key > 0)
        put_key_field(&create, 2, keys, watches->end_key);
    else if (!watches->of_one_key)
        put_range_end(&create, keys->prefix);
    if (watches->from_revision > 0)
        put_number_field(&create, 3, watches->from_revision);
    if (watches->prev_kv)
        put_number_field(&create, 6, 1);
    struct slice body =
        slice_of(create.bytes.data + GRPC_PREFIX_BYTES, create.bytes.size - GRPC_PREFIX_BYTES);
    bool is_made = request_begin(r, body.size);
    if (is_made) {
        put_bytes_header(r, 1, body.size);
        digits_at += r->bytes.size;
        buffer_add(&r->bytes, body);
        is_made = request_end(r) && repeat(r, watches->count);
    }
    size_t size = r->bytes.size / watches->count;
    for (uint64_t i = 0; is_made && watches->of_one_key && i < watches->count; i++)
        put_digits(r->bytes.data + i * size + digits_at, keys->digits,
                   (watches->first_key + i) % watches->keys);
    bench_request_done(&create);
    return is_made;
}

void bench_request_set_key(struct bench_request *r, const struct bench_keys *keys, uint64_t number)
{
    ASSERT(r->digits_at > 0);
    put_digits(r->bytes.data + r->digits_at, keys->digits, number);
}
