#include "proto/watch_response.h"

#include "proto/field.h"

/* Field numbers of watch.proto and kv.proto. */
enum { RESPONSE_WATCH_ID = 2, RESPONSE_FRAGMENT = 7, RESPONSE_EVENTS = 11 };
enum { EVENT_TYPE = 1, EVENT_KV = 2, EVENT_PREV_KV = 3 };

static size_t event_size(const Mvccpb__Event *event)
{
    size_t size = field_number_size(event->type) + field_message_size(field_kv_size(event->kv));
    return event->prev_kv ? size + field_message_size(field_kv_size(event->prev_kv)) : size;
}

size_t watch_event_size(const Mvccpb__Event *event)
{
    return field_message_size(event_size(event));
}

size_t watch_event_pack(const Mvccpb__Event *event, uint8_t *to)
{
    uint8_t *begin = to;
    to = field_length_put(to, RESPONSE_EVENTS, event_size(event));
    to = field_number_put(to, EVENT_TYPE, event->type);
    to = field_kv_put(to, EVENT_KV, event->kv);
    if (event->prev_kv)
        to = field_kv_put(to, EVENT_PREV_KV, event->prev_kv);
    return (size_t)(to - begin);
}

static uint8_t *kv_put_around(uint8_t *to, int field, const Mvccpb__KeyValue *kv, uint8_t **ret_gap)
{
    to = field_kv_head_put(to, field, kv);
    *ret_gap = kv->value.len > 0 ? field_length_put(to, KV_VALUE, kv->value.len) : to;
    return field_number_put(*ret_gap + kv->value.len, KV_LEASE, (uint64_t)kv->lease);
}

void watch_event_pack_around(const Mvccpb__Event *event, uint8_t *to,
                             size_t ret_offsets[WATCH_EVENT_VALUES])
{
    uint8_t *begin = to;
    uint8_t *gap;
    to = field_length_put(to, RESPONSE_EVENTS, event_size(event));
    to = field_number_put(to, EVENT_TYPE, event->type);
    to = kv_put_around(to, EVENT_KV, event->kv, &gap);
    ret_offsets[0] = (size_t)(gap - begin);
    gap = to;
    if (event->prev_kv)
        kv_put_around(to, EVENT_PREV_KV, event->prev_kv, &gap);
    ret_offsets[1] = (size_t)(gap - begin);
}

size_t watch_preamble_size(const Etcdserverpb__WatchResponse *r)
{
    return field_message_size(field_header_size(r->header)) +
           field_number_size((uint64_t)r->watch_id) + field_number_size(r->fragment != 0);
}

size_t watch_preamble_pack(const Etcdserverpb__WatchResponse *r, uint8_t *to)
{
    uint8_t *begin = to;
    to = field_header_put(to, r->header);
    to = field_number_put(to, RESPONSE_WATCH_ID, (uint64_t)r->watch_id);
    to = field_number_put(to, RESPONSE_FRAGMENT, r->fragment != 0);
    return (size_t)(to - begin);
}
