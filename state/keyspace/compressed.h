/* compressed.h: commands whose values are compressed.
 *
 * In a compressed_put or compressed_txn, the value of every put is one of
 *
 *   (empty)
 *   0 (1) | the value
 *   1 (1) | the compressed value (storage/memory/record.h)
 *
 * Such a command has exactly the effect of the plain one, whichever version of zstd made its
 * frames.
 *
 * Thread: any; stateless. Bounds: recursion as deep as the decoded transaction. */
#ifndef STATE_KEYSPACE_COMPRESSED_H
#define STATE_KEYSPACE_COMPRESSED_H

#include "base/arena.h"
#include "base/assert.h"
#include "command.pb-c.h"
#include "storage/memory/record.h"

/* Returns whether a request has values that are worth compressing. If there is exactly
 * one, it is in *ret_only, which is otherwise empty. */
bool compressed_is_promising(const ProtobufCMessage *request, struct slice *ret_only);

/* Compresses an encoded put or txn command into the arena, and verifies the result. Returns false
 * if it would not be smaller, or memory is short. Slow: for jobs. */
bool compressed_encode(struct slice command, struct arena *arena, struct slice *ret_command)
    MUST_USE;

/* Checks that every value of a compressed command decompresses to its stated size and checksum, and
 * that together they save at most saved_bytes_max. A bad frame in the log would fail on every
 * member. Returns false if memory is short too. */
bool compressed_verify(const Holdfastpb__Command *command, size_t saved_bytes_max,
                       uint32_t *ret_saved_bytes) MUST_USE;

/* Sets record->value or record->compressed to a part of `encoded`. Returns false if it is
 * malformed. Does not look into the frame. */
bool compressed_value_decode(struct slice encoded, struct kv_record *record) MUST_USE;

static inline bool command_is_compressed(Holdfastpb__Command__CommandCase command)
{
    return command == HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT ||
           command == HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN;
}

/* Returns the case of the plain command, also for a repair. The two share a member of the union, so
 * code that reads no values can treat them alike. */
static inline Holdfastpb__Command__CommandCase command_plain_case(
    const Holdfastpb__Command *command)
{
    if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT)
        return HOLDFASTPB__COMMAND__COMMAND_PUT;
    return command->command_case == HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN ||
                   command->command_case == HOLDFASTPB__COMMAND__COMMAND_REPAIR
               ? HOLDFASTPB__COMMAND__COMMAND_TXN
               : command->command_case;
}

#endif
