/* pb_arena.h: protobuf-c unpacks into an arena: single messages are not freed, and there is a cap.
 *
 * Owner:    the arena's; an unpacked message lives until arena_reset or arena_done, and nobody
 *           calls the message's free_unpacked.
 * Bounds:   the arena's bytes_max: input that would unpack to more is refused (I9). Nested messages
 *           have a maximum depth, because protobuf-c calls itself for each level and needs about a
 *           KiB of stack.
 * Thread:   the arena's. */
#ifndef PROTO_PB_ARENA_H
#define PROTO_PB_ARENA_H

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"

enum {
    PB_DEPTH_MAX = 300, /* of messages from clients and members */
    /* The maximum depth of messages in the log, which wrap a client's message in a command. A
     * client's message has already passed the limit above. An entry that does not unpack would stop
     * every member. */
    PB_LOG_DEPTH_MAX = PB_DEPTH_MAX + 8,
};

/* An allocator that uses `a`: pass its address to an unpack function. */
ProtobufCAllocator pb_arena_allocator(struct arena *a);

/* Whether no message in `bytes` is nested deeper than depth_max; the outermost is at 1. May also be
 * false for input that would not unpack anyway. Costs next to nothing for types without
 * submessages. */
bool pb_depth_is_within(const ProtobufCMessageDescriptor *descriptor, struct slice bytes,
                        uint32_t depth_max);

/* NULL when malformed, deeper than PB_DEPTH_MAX, or larger than the arena allows. The caller casts
 * the result to the message's type. */
ProtobufCMessage *pb_arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                                  struct slice bytes);

/* The same with a depth of the caller's choice, up to PB_LOG_DEPTH_MAX. */
ProtobufCMessage *pb_arena_unpack_within(struct arena *a,
                                         const ProtobufCMessageDescriptor *descriptor,
                                         struct slice bytes, uint32_t depth_max);

/* Whether an unpacked message can be packed and then unpacked again. No field has the number 0, and
 * protobuf-c refuses one; but if its tag has more bytes than it needs, protobuf-c keeps it as an
 * unknown field, and packs it in the short form. */
bool pb_can_be_repacked(const ProtobufCMessage *message);

/* Packs into the arena. False when it is full, and then *ret_bytes is untouched. */
bool pb_arena_pack(struct arena *a, const ProtobufCMessage *message, struct slice *ret_bytes);

#endif
