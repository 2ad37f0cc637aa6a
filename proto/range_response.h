/* range_response.h: packs a RangeResponse, which may hold many thousands of records.
 *
 * protobuf-c walks the descriptors and makes a call per field, whereas this code knows the fields.
 * The output is identical: fields in numeric order, with default values omitted. Unknown fields are
 * not packed, but the server never sets any.
 *
 * Owner:    the caller; nothing is retained.
 * Thread:   any. */
#ifndef PROTO_RANGE_RESPONSE_H
#define PROTO_RANGE_RESPONSE_H

#include "rpc.pb-c.h"

size_t range_response_size(const Etcdserverpb__RangeResponse *r);

/* `to` must hold range_response_size bytes. Returns that size. */
size_t range_response_pack(const Etcdserverpb__RangeResponse *r, uint8_t *to);

#endif
