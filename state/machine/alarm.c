#include "state/machine/alarm.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "state/machine/internal.h"

/* A row's key: type (1) | member (8, BE). The row is empty. */
enum { KEY_AT_TYPE = 0, KEY_AT_MEMBER = 1, KEY_BYTES = 9 };

const char *machine_alarm_name(enum machine_alarm_type type)
{
    switch (type) {
    case MACHINE_ALARM_NONE:
        return "NONE";
    case MACHINE_ALARM_NOSPACE:
        return "NOSPACE";
    case MACHINE_ALARM_CORRUPT:
        return "CORRUPT";
    case MACHINE_ALARM_DISK:
        return "DISK";
    case MACHINE_ALARM_MOVED:
        return "MOVED";
    case MACHINE_ALARM_READONLY:
        return "READONLY";
    case MACHINE_ALARM_FULL:
        return "FULL";
    case MACHINE_ALARM_MARGIN:
        return "MARGIN";
    }
    return "UNKNOWN";
}

/* Alarms are sorted by row key, which is also the order in which they are loaded at startup, so
 * every replica processes them in the same order. */
static bool alarm_is_before(const struct machine_alarm *a, const struct machine_alarm *b)
{
    return a->type != b->type ? a->type < b->type : a->member < b->member;
}

/* Returns the alarm's position, or the position where it would be inserted. */
static uint32_t alarm_find(const struct machine_alarms *alarms, const struct machine_alarm *alarm,
                           bool *ret_is_on)
{
    uint32_t i = 0;
    while (i < alarms->count && alarm_is_before(&alarms->items[i], alarm))
        i++;
    *ret_is_on = i < alarms->count && !alarm_is_before(alarm, &alarms->items[i]);
    return i;
}

bool machine_alarm_is_on(const struct machine_alarms *alarms, uint64_t member,
                         enum machine_alarm_type type)
{
    for (uint32_t i = 0; i < alarms->count; i++) {
        if (alarms->items[i].type == type && (member == 0 || alarms->items[i].member == member))
            return true;
    }
    return false;
}

bool machine_alarm_is_full(const struct machine_alarms *alarms, uint64_t member)
{
    return machine_alarm_is_on(alarms, member, MACHINE_ALARM_NOSPACE) ||
           machine_alarm_is_on(alarms, member, MACHINE_ALARM_FULL);
}

struct machine_alarms machine_alarms_shown(const struct machine_alarms *alarms)
{
    struct machine_alarms shown = {};
    for (uint32_t i = 0; i < alarms->count; i++) {
        struct machine_alarm alarm = alarms->items[i];
        if (alarm.type == MACHINE_ALARM_FULL &&
            !machine_alarm_is_on(alarms, alarm.member, MACHINE_ALARM_NOSPACE))
            alarm.type = MACHINE_ALARM_NOSPACE;
        if (machine_alarm_is_shown(alarm.type))
            shown.items[shown.count++] = alarm;
    }
    return shown;
}

static struct slice key_make(uint8_t bytes[KEY_BYTES], const struct machine_alarm *alarm)
{
    bytes[KEY_AT_TYPE] = (uint8_t)alarm->type;
    put_be64(bytes + KEY_AT_MEMBER, alarm->member);
    return slice_of(bytes, KEY_BYTES);
}

bool machine_alarm_load(void *owner, struct slice key, struct slice row)
{
    struct machine *m = owner;
    (void)row;
    struct machine_alarms *alarms = &m->alarms;
    if (key.size != KEY_BYTES || alarms->count == MACHINE_ALARMS_MAX)
        return false;
    alarms->items[alarms->count++] = (struct machine_alarm){
        .member = get_be64(key.data + KEY_AT_MEMBER),
        .type = (enum machine_alarm_type)key.data[KEY_AT_TYPE],
    };
    return true;
}

static enum machine_err alarm_raise(struct machine_write *w, uint32_t i,
                                    const struct machine_alarm *alarm)
{
    struct machine_alarms *alarms = &w->m->alarms;
    uint8_t key[KEY_BYTES];
    if (alarms->count + (alarm->type != MACHINE_ALARM_MOVED) >= MACHINE_ALARMS_MAX)
        return MACHINE_OK; /* the last place is reserved for the fence */
    memmove(&alarms->items[i + 1], &alarms->items[i], (alarms->count - i) * sizeof *alarm);
    alarms->items[i] = *alarm;
    alarms->count++;
    return machine_row_put(w, MACHINE_TABLE_ALARMS, key_make(key, alarm), slice_of(NULL, 0));
}

static enum machine_err alarm_clear(struct machine_write *w, uint32_t i)
{
    struct machine_alarms *alarms = &w->m->alarms;
    struct machine_alarm alarm = alarms->items[i];
    uint8_t key[KEY_BYTES];
    alarms->count--;
    memmove(&alarms->items[i], &alarms->items[i + 1], (alarms->count - i) * sizeof alarm);
    enum machine_err err = machine_row_remove(w, MACHINE_TABLE_ALARMS, key_make(key, &alarm));
    return err == MACHINE_OK && !machine_alarm_is_full(alarms, 0) ? machine_scopes_clear(w) : err;
}

/* Clears the alarm that clients see as the member's NOSPACE, in any of its forms. */
static enum machine_err no_space_clear(struct machine_write *w, uint64_t member,
                                       struct command_reply *reply)
{
    static const enum machine_alarm_type types[] = { MACHINE_ALARM_NOSPACE, MACHINE_ALARM_FULL,
                                                     MACHINE_ALARM_MARGIN };
    enum machine_err err = MACHINE_OK;
    for (size_t t = 0; t < sizeof types / sizeof *types && err == MACHINE_OK; t++) {
        bool is_on;
        uint32_t i = alarm_find(&w->m->alarms, &(struct machine_alarm){ member, types[t] }, &is_on);
        if (is_on)
            err = alarm_clear(w, i);
        if (is_on && reply) {
            reply->alarm.member = member;
            reply->alarm.type = MACHINE_ALARM_NOSPACE;
        }
    }
    return err;
}

static bool is_known(const struct machine *m, const struct machine_alarm *alarm)
{
    if (alarm->type == MACHINE_ALARM_FULL)
        return m->state.feature_level >= MACHINE_LEVEL_1_0;
    if (alarm->type == MACHINE_ALARM_MARGIN) /* nothing would clear it without the other */
        return machine_alarm_is_on(&m->alarms, alarm->member, MACHINE_ALARM_FULL);
    return alarm->type == MACHINE_ALARM_NOSPACE || alarm->type == MACHINE_ALARM_CORRUPT ||
           alarm->type == MACHINE_ALARM_DISK || alarm->type == MACHINE_ALARM_READONLY;
}

enum machine_err machine_alarm_raise_moved(struct machine_write *w, uint64_t member)
{
    const struct machine_alarm alarm = { member, MACHINE_ALARM_MOVED };
    bool is_on;
    if (machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_MOVED))
        return MACHINE_OK;
    return alarm_raise(w, alarm_find(&w->m->alarms, &alarm, &is_on), &alarm);
}

enum machine_err machine_alarm_clear_moved(struct machine_write *w)
{
    const struct machine_alarm first = { 0, MACHINE_ALARM_MOVED };
    enum machine_err err = MACHINE_OK;
    bool is_on;
    while (err == MACHINE_OK && machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_MOVED))
        err = alarm_clear(w, alarm_find(&w->m->alarms, &first, &is_on));
    return err;
}

static enum machine_err moved_change(struct machine_write *w, const Holdfastpb__AlarmChange *r,
                                     struct command_reply *reply)
{
    if (r->is_on && reply) {
        reply->alarm.member = r->member_id;
        reply->alarm.type = MACHINE_ALARM_MOVED;
    } else if (reply && machine_alarm_is_on(&w->m->alarms, 0, MACHINE_ALARM_MOVED)) {
        reply->error = ETCD_E_DISARM_FENCE;
    }
    return r->is_on ? succession_fence_raise(w, r->member_id, r->is_switchover) : MACHINE_OK;
}

enum machine_err machine_apply_alarm(struct machine_write *w, const Holdfastpb__Command *command,
                                     struct command_reply *reply)
{
    const Holdfastpb__AlarmChange *r = command->alarm;
    if (r->type == MACHINE_ALARM_MOVED)
        return moved_change(w, r, reply);
    if (r->type == MACHINE_ALARM_NOSPACE && !r->is_on)
        return no_space_clear(w, r->member_id, reply);
    struct machine_alarm alarm = { r->member_id, (enum machine_alarm_type)r->type };
    /* The command may have been proposed before the member's removal was applied. Nothing would
     * ever clear such an alarm. */
    bool may_raise =
        is_known(w->m, &alarm) && !membership_is_removed(w->m->membership, alarm.member);
    struct machine_alarms *alarms = &w->m->alarms;
    bool is_on;
    uint32_t i = alarm_find(alarms, &alarm, &is_on);
    enum machine_err err = MACHINE_OK;
    if (may_raise && r->is_on && !is_on)
        err = alarm_raise(w, i, &alarm);
    else if (!r->is_on && is_on)
        err = alarm_clear(w, i);
    if (reply && (r->is_on ? may_raise : is_on)) {
        reply->alarm.member = alarm.member;
        reply->alarm.type = alarm.type;
    }
    return err;
}

enum machine_err machine_alarms_prune(struct machine_write *w, bool is_new_cluster)
{
    struct machine_alarms *alarms = &w->m->alarms;
    enum machine_err err = MACHINE_OK;
    for (uint32_t i = 0; i < alarms->count && err == MACHINE_OK;) {
        const struct machine_alarm *alarm = &alarms->items[i];
        bool is_orphaned = alarm->type != MACHINE_ALARM_MOVED &&
                           membership_is_removed(w->m->membership, alarm->member);
        /* Clients have moved to another cluster, whichever machines hold this one's data. */
        bool is_cutover = alarm->type == MACHINE_ALARM_READONLY;
        if ((is_new_cluster && !is_cutover) || is_orphaned)
            err = alarm_clear(w, i); /* the next alarm moves to this position */
        else
            i++;
    }
    return err;
}

enum machine_err machine_alarms_clear(struct machine_write *w)
{
    enum machine_err err = MACHINE_OK;
    while (w->m->alarms.count > 0 && err == MACHINE_OK)
        err = alarm_clear(w, 0);
    return err;
}

struct slice machine_alarm_command(const struct machine_alarm *alarm, bool is_on,
                                   uint8_t bytes[MACHINE_ALARM_COMMAND_BYTES_MAX])
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = alarm->member;
    change.type = alarm->type;
    change.is_on = is_on;
    Holdfastpb__Command command = PB_COMMAND(ALARM, alarm, &change);
    ASSERT(holdfastpb__command__get_packed_size(&command) <= MACHINE_ALARM_COMMAND_BYTES_MAX);
    return slice_of(bytes, holdfastpb__command__pack(&command, bytes));
}
