/* alarm.h: member alarms, which block writes until an operator frees space or investigates.
 *
 * As in etcd, an alarm has a member and a type:
 *   - NOSPACE on any member makes the whole cluster reject requests that need space: puts,
 *     transactions with a put in either branch, and lease grants.
 *   - FULL means that the member's store has reached its quota, and is using the margin above it.
 *     Only the prefixes that the leader names reject writes (state/keyspace/quota.h). Clients see
 *     it as NOSPACE, and clearing a member's NOSPACE clears its FULL and MARGIN too.
 *   - CORRUPT makes that member reject its clients (server/api). The other members have the correct
 *     state and continue.
 *   - MOVED on any member means that the cluster is fenced (succession.h).
 *   - READONLY stops every change to keys, leases and users, including lease expiry, while reads
 *     and watches continue. `holdfastctl migrate` raises it on its source, under its own ID.
 *
 * Removing a member clears its alarms, except MOVED, which belongs to the whole cluster.
 *
 * Thread:   the event loop.
 * Bounds:   MACHINE_ALARMS_MAX; further alarms are not raised. */
#ifndef STATE_MACHINE_ALARM_H
#define STATE_MACHINE_ALARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

/* The numbers are etcd's. */
enum machine_alarm_type {
    MACHINE_ALARM_NONE = 0,
    MACHINE_ALARM_NOSPACE = 1,
    MACHINE_ALARM_CORRUPT = 2,
    MACHINE_ALARM_DISK =
        100, /* not in etcd, hidden from clients: the member's disk is nearly full */
    MACHINE_ALARM_MOVED = 101,    /* not in etcd */
    MACHINE_ALARM_READONLY = 102, /* not in etcd */
    /* These need MACHINE_LEVEL_1_0. */
    MACHINE_ALARM_FULL = 103,
    MACHINE_ALARM_MARGIN = 104, /* hidden from clients: half of the member's margin is used */
};

enum { MACHINE_ALARMS_MAX = 64, MACHINE_ALARM_COMMAND_BYTES_MAX = 32 };

struct machine_alarm {
    uint64_t member;
    enum machine_alarm_type type;
};

struct machine_alarms {
    uint32_t count;
    struct machine_alarm items[MACHINE_ALARMS_MAX];
};

const char *machine_alarm_name(enum machine_alarm_type type); /* "NOSPACE" */

/* Whether clients can see alarms of this type. */
static inline bool machine_alarm_is_shown(enum machine_alarm_type type)
{
    return type == MACHINE_ALARM_NOSPACE || type == MACHINE_ALARM_CORRUPT ||
           type == MACHINE_ALARM_MOVED || type == MACHINE_ALARM_READONLY;
}

/* A `member` of 0 matches any member. */
bool machine_alarm_is_on(const struct machine_alarms *alarms, uint64_t member,
                         enum machine_alarm_type type);

/* Whether clients see a NOSPACE alarm, be it for all keys or only for some. */
bool machine_alarm_is_full(const struct machine_alarms *alarms, uint64_t member);

/* Returns the alarms as clients see them. */
struct machine_alarms machine_alarms_shown(const struct machine_alarms *alarms);

/* Encodes the command that raises or clears the alarm. */
struct slice machine_alarm_command(const struct machine_alarm *alarm, bool is_on,
                                   uint8_t bytes[MACHINE_ALARM_COMMAND_BYTES_MAX]);

#endif
