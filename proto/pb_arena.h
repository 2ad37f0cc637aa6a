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
#include "base/assert.h"

enum {
    PB_DEPTH_MAX = 300, /* of messages from clients and members */
    /* The maximum depth of messages in the log, which wrap a client's message in a command. A
     * client's message has already passed the limit above. An entry that does not unpack would stop
     * every member. */
    PB_LOG_DEPTH_MAX = PB_DEPTH_MAX + 8,
};

/* Whether no message in `bytes` is nested deeper than depth_max; the outermost is at 1. May also be
 * false for input that would not unpack anyway. Costs next to nothing for types without
 * submessages. */
bool pb_depth_is_within(const ProtobufCMessageDescriptor *descriptor, struct slice bytes,
                        uint32_t depth_max);

enum pb_err {
    PB_OK,
    PB_E_MALFORMED, /* or nested too deeply */
    PB_E_NOMEM,     /* the arena or the heap is exhausted; says nothing about the bytes */
};

/* depth_max: up to PB_LOG_DEPTH_MAX. The caller casts *ret_message, which is NULL after an error,
 * to the message's type. */
enum pb_err pb_arena_decode(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                            struct slice bytes, uint32_t depth_max, ProtobufCMessage **ret_message)
    MUST_USE;

/* pb_arena_decode with PB_DEPTH_MAX, for input that is simply refused whatever the error. NULL is
 * no evidence of corruption, so do not use this for stored rows or log entries. */
ProtobufCMessage *pb_arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                                  struct slice bytes);

/* Whether an unpacked message can be packed and then unpacked again. No field has the number 0, and
 * protobuf-c refuses one; but if its tag has more bytes than it needs, protobuf-c keeps it as an
 * unknown field, and packs it in the short form. */
bool pb_can_be_repacked(const ProtobufCMessage *message);

/* Packs into the arena. False when it is full, and then *ret_bytes is untouched. */
bool pb_arena_pack(struct arena *a, const ProtobufCMessage *message, struct slice *ret_bytes);

#endif
