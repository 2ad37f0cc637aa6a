#include "proto/range_response.h"

#include "proto/field.h"

enum { RESPONSE_KVS = 2, RESPONSE_MORE = 3, RESPONSE_COUNT = 4 };

enum { PREFETCH_KVS = 4, PREFETCH_BYTES = 512, CACHE_LINE_BYTES = 64 };

/* Values are scattered across the store. By the time a large response is packed, the first ones
 * have been evicted from the CPU caches. */
static void value_prefetch(const Mvccpb__KeyValue *kv)
{
    size_t size = kv->value.len < PREFETCH_BYTES ? kv->value.len : PREFETCH_BYTES;
    for (size_t at = 0; at < size; at += CACHE_LINE_BYTES)
        __builtin_prefetch(kv->value.data + at);
}

size_t range_response_size(const Etcdserverpb__RangeResponse *r)
{
    size_t size = r->header ? field_message_size(field_header_size(r->header)) : 0;
    for (size_t i = 0; i < r->n_kvs; i++)
        size += field_message_size(field_kv_size(r->kvs[i]));
    return size + field_number_size(r->more != 0) + field_number_size((uint64_t)r->count);
}

size_t range_response_pack(const Etcdserverpb__RangeResponse *r, uint8_t *to)
{
    uint8_t *begin = to;
    if (r->header)
        to = field_header_put(to, r->header);
    for (size_t i = 0; i < r->n_kvs; i++) {
        if (i + PREFETCH_KVS < r->n_kvs)
            value_prefetch(r->kvs[i + PREFETCH_KVS]);
        to = field_kv_put(to, RESPONSE_KVS, r->kvs[i]);
    }
    to = field_number_put(to, RESPONSE_MORE, r->more != 0);
    to = field_number_put(to, RESPONSE_COUNT, (uint64_t)r->count);
    return (size_t)(to - begin);
}
