/* pb_pack.h: packs a message in time that is linear in its size, however deeply it is nested.
 *
 * protobuf-c packs a submessage before it knows its length, and then moves it to make room for
 * that. So it copies every byte once for each level, and a client chooses the depth of a
 * transaction. Messages that contain transactions are packed back to front here, which needs no
 * moves. The result is the same as protobuf-c's.
 *
 * Owner:    the caller; nothing is kept.
 * Thread:   any. */
#ifndef PROTO_PB_PACK_H
#define PROTO_PB_PACK_H

#include <protobuf-c/protobuf-c.h>

/* `size` is the message's packed size, and `to` has room for it. */
void pb_pack(const ProtobufCMessage *message, size_t size, uint8_t *to);

#endif
