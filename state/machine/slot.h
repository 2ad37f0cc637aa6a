/* slot.h: replication slots, which record the progress of each log consumer (an archive or a
 * standby cluster).
 *
 * A consumer reads committed entries by index and stores them elsewhere. Entries that it has not
 * consumed yet are retained in the log (server/node/replica/log_keep.c), up to a cap. The slot is
 * replicated, so that the next leader knows where to continue.
 *
 * `timeline` names the timeline that the consumer writes. A slot is created, and moved to another
 * timeline, when the cluster adopts a timeline record (succession.h).
 *
 * Thread:   the event loop.
 * Bounds:   REPL_SLOTS_MAX; a command that would create another slot has no effect. */
#ifndef STATE_MACHINE_SLOT_H
#define STATE_MACHINE_SLOT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum {
    REPL_SLOTS_MAX = 8,
    REPL_SLOT_NAME_BYTES_MAX = 32,
    REPL_SLOT_TIMELINE_BYTES_MAX = 64,
    REPL_SLOT_COMMAND_BYTES_MAX = 256,
};

struct replication_slot {
    char name[REPL_SLOT_NAME_BYTES_MAX + 1];
    char timeline[REPL_SLOT_TIMELINE_BYTES_MAX + 1];
    bool has_ended;      /* the timeline belongs to an earlier epoch, so a child continues it */
    uint64_t index;      /* the consumer has all entries up to this one */
    uint64_t wall_ms;    /* when that entry was proposed */
    uint64_t base_index; /* of its newest base backup; 0: none */
    uint64_t base_ms;    /* when that backup was taken */
};

struct replication_slots {
    uint32_t count;
    struct replication_slot items[REPL_SLOTS_MAX]; /* sorted by name */
};

/* Returns NULL if there is no slot with this name. */
const struct replication_slot *replication_slot_find(const struct replication_slots *slots,
                                                     const char *name);

/* Returns the lowest index that one of the named slots still needs, or UINT64_MAX if none
 * exists. */
uint64_t replication_slots_next(const struct replication_slots *slots, const char *const *names,
                                size_t name_count);

/* Encodes the command that advances a slot within its timeline. */
struct slice replication_slot_command(const struct replication_slot *to,
                                      uint8_t bytes[REPL_SLOT_COMMAND_BYTES_MAX]);

/* Whether a log entry advances a slot. Such an entry must not trigger archiving, since that would
 * produce another one, forever. The payload may be arbitrary bytes. */
bool machine_advances_slot(struct slice payload);

#endif
