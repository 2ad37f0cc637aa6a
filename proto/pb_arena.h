/* pb_arena.h: unpacks protobuf-c messages into an arena, which caps their memory and frees them all
 * at once.
 *
 * Owner:    the arena. An unpacked message lives until arena_reset or arena_done; never call its
 *           free_unpacked.
 * Bounds:   input that would unpack to more than the arena's bytes_max is rejected (I9). Nesting
 *           depth is limited, because protobuf-c recurses and uses about 1 KiB of stack per level.
 * Thread:   the arena's. */
#ifndef PROTO_PB_ARENA_H
#define PROTO_PB_ARENA_H

#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/assert.h"

enum {
    PB_DEPTH_MAX = 300, /* for messages from clients and members */
    /* The maximum depth of messages in the log, which wrap a client's message in a command. The
     * margin ensures that anything accepted from a client can be unpacked again, because an entry
     * that fails to unpack would stop every member. */
    PB_LOG_DEPTH_MAX = PB_DEPTH_MAX + 8,
};

/* Returns whether no message in `bytes` is nested deeper than depth_max, counting the outermost as
 * 1. May also return false for malformed input. Almost free for types without submessages. */
bool pb_depth_is_within(const ProtobufCMessageDescriptor *descriptor, struct slice bytes,
                        uint32_t depth_max);

/* Returns whether a string field of the outermost message contains a NUL, at which unpacking would
 * truncate it. */
bool pb_strings_have_nul(const ProtobufCMessageDescriptor *descriptor, struct slice bytes);

enum pb_err {
    PB_OK,
    PB_E_MALFORMED, /* or nested too deeply */
    PB_E_NOMEM,     /* the arena or the heap is exhausted; the input may be valid */
};

/* Unpacks a message. depth_max is at most PB_LOG_DEPTH_MAX. The caller casts *ret_message, which is
 * NULL after an error, to the message's type. */
enum pb_err pb_arena_decode(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                            struct slice bytes, uint32_t depth_max, ProtobufCMessage **ret_message)
    MUST_USE;

/* Like pb_arena_decode with PB_DEPTH_MAX, for input that is rejected whatever the error. NULL does
 * not imply corruption, so do not use this for stored rows or log entries. */
ProtobufCMessage *pb_arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *descriptor,
                                  struct slice bytes);

/* Returns whether an unpacked message survives being packed and unpacked again. protobuf-c rejects
 * the invalid field number 0, unless its tag is overlong. In that case it keeps it as an unknown
 * field, and later packs it in the short form that it rejects. */
bool pb_can_be_repacked(const ProtobufCMessage *message);

/* Packs into the arena. Returns false, leaving *ret_bytes unchanged, if the arena is full. */
bool pb_arena_pack(struct arena *a, const ProtobufCMessage *message, struct slice *ret_bytes);

#endif
