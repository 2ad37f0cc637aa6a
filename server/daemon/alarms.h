/* alarms.h: alarms that a member raises and clears automatically.
 *
 * Owner:    embedded in the daemon.
 * Lifetime: from alarms_open until its component is closed. Pending requests end with the node.
 * Thread:   the event loop. */
#ifndef SERVER_DAEMON_ALARMS_H
#define SERVER_DAEMON_ALARMS_H

#include "base/component.h"
#include "server/node/node.h"

/* A proposal to raise or clear an alarm. If it fails, its owner resubmits it. */
struct alarm_request {
    bool is_running;
    struct request request;
    uint8_t command[MACHINE_ALARM_COMMAND_BYTES_MAX];
};

void alarm_submit(struct node *node, struct alarm_request *r, uint64_t member,
                  enum machine_alarm_type type, bool is_on); /* r must not be running */

struct alarms {
    struct io *io;
    struct node *node;
    uint64_t quota_bytes;          /* 0: none */
    struct keyspace_counts counts; /* at the end of the last turn */
    uint64_t margin_writes;        /* likewise */
    /* Bytes of ignore_value puts that a majority may not have applied yet. */
    struct {
        uint64_t index;
        uint64_t bytes_before; /* in entries up to that index */
        uint64_t bytes_after;
    } unconfirmed;
    bool is_stopped;
    struct timer timer;
    uint64_t has_space_since_ms; /* 0: not enough space at the last check */
    bool was_caught_up;          /* with the leader, as of the last turn */
    uint64_t old_alarm_index; /* applied at that point, with the CORRUPT alarm on; 0: it was off */
    struct alarm_request no_space;
    struct alarm_request disks;
    struct alarm_request corrupt;
};

void alarms_open(struct alarms *a, struct io *io, struct node *node, uint64_t quota_bytes);
extern const struct component_ops alarms_component;

#endif
