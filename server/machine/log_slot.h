/* log_slot.h: how far each consumer of the log has got: the archive, a standby cluster.
 *
 * A consumer takes the committed entries by index and keeps them elsewhere. What it has not taken
 * yet stays in the log (server/node/replica/flush.c), up to a cap. The slot is replicated, so that
 * the next leader knows where to continue.
 *
 * `timeline` names the history that the consumer writes. A cluster that was restored, or that lost
 * entries which had been taken, starts another line.
 * Thread:   the loop's.
 * Bounds:   LOG_SLOTS_MAX; a command for one more has no effect. */
#ifndef SERVER_MACHINE_LOG_SLOT_H
#define SERVER_MACHINE_LOG_SLOT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "server/machine/history_id.h"

enum {
    LOG_SLOTS_MAX = 8,
    LOG_SLOT_NAME_BYTES_MAX = 32,
    LOG_SLOT_TIMELINE_BYTES_MAX = 64,
    LOG_SLOT_COMMAND_BYTES_MAX = 256,
};

struct machine_log_slot {
    char name[LOG_SLOT_NAME_BYTES_MAX + 1];
    char timeline[LOG_SLOT_TIMELINE_BYTES_MAX + 1];
    bool has_ended;      /* this cluster was made from that line: the next one continues it */
    bool is_failover;    /* by a standby: whoever wrote that line has to refuse writes */
    uint64_t index;      /* the consumer has all entries up to this one */
    uint64_t wall_ms;    /* when that entry was proposed */
    uint64_t base_index; /* of the newest complete state that it has; 0: none */
    uint64_t base_ms;    /* when that was taken */
};

struct machine_log_slots {
    struct history_id history; /* that all of their timelines belong to */
    uint32_t count;
    struct machine_log_slot items[LOG_SLOTS_MAX]; /* by name, ascending */
};

/* NULL: there is none of this name. */
const struct machine_log_slot *machine_log_slot_find(const struct machine_log_slots *slots,
                                                     const char *name);

/* The first index that one of these consumers has not taken; UINT64_MAX without any. */
uint64_t machine_log_slots_next(const struct machine_log_slots *slots, const char *const *names,
                                size_t name_count);

/* The command that moves a slot from its present line, or makes it. */
struct slice machine_log_slot_command(const struct machine_log_slot *to, const char *from_timeline,
                                      uint8_t bytes[LOG_SLOT_COMMAND_BYTES_MAX]);

/* Whether an entry of the log moves a slot. A consumer need not hurry to take such an entry, or it
 * would never come to rest. The payload may be any bytes. */
bool machine_moves_log_slot(struct slice payload);

#endif
