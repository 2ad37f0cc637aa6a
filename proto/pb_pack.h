/* pb_pack.h: packs a message in linear time, however deeply it is nested.
 *
 * protobuf-c packs a submessage before it knows its length, then moves it to make space for the
 * length prefix. It therefore copies every byte once per level, and clients control the depth of a
 * transaction. Here, large messages that contain transactions or values are packed back to front,
 * which needs no moves. The output is identical to protobuf-c's.
 *
 * Owner:    the caller; nothing is retained.
 * Thread:   any. */
#ifndef PROTO_PB_PACK_H
#define PROTO_PB_PACK_H

#include <protobuf-c/protobuf-c.h>

/* `size` is the message's packed size, and `to` must be at least that large. */
void pb_pack(const ProtobufCMessage *message, size_t size, uint8_t *to);

#endif
