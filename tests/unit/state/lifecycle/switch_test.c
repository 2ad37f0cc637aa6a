#include "state/lifecycle/switch.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/log.h"
#include "state/lifecycle/run.h"
#include "storage/disk/whole_file.h"
#include "tests/support/fake_io.h"

enum { OLD_ID = 1, NEW_ID = 2 };

struct switch_case {
    enum node_state from; /* with EVENT_CONVERTED, the directory has no record */
    enum lifecycle_event_kind event;
    bool keeps_old;
};

static const struct lifecycle_flags flags = { .if_empty = IF_EMPTY_RESTORE };
static struct fake_io *fake;
static struct io *io;
static struct node_record record;

static int no_exchange(struct io *self, int dir_fd, const char *one, const char *other)
{
    (void)self, (void)dir_fd, (void)one, (void)other;
    return -EINVAL;
}

static uint64_t first_second(struct io *self)
{
    (void)self;
    return 1000;
}

/* Creates NAME/SUBDIRECTORY/FILE, which stands for the data. */
static void data_create(const char *name, const char *subdirectory, const char *file)
{
    int fd = layout_dir_create(io, name);
    int sub_fd = io->ops->dir_open(io, fd, subdirectory, IO_OPEN_CREATE);
    ASSERT(whole_file_replace(io, sub_fd, file, "temp", slice_of_text("data")) == 0 &&
           io->ops->dir_sync(io, fd) == 0);
}

static bool exists(const char *path)
{
    return fake_disk_path_size(fake_io_disk(fake), path) >= 0;
}

static const struct transition *disk_create(const struct switch_case *c, uint64_t seed,
                                            bool can_exchange)
{
    static struct io_ops ops;
    static struct node_record next;
    bool is_etcd = c->event == EVENT_CONVERTED;
    log_setup(&(struct log_options){ .level_min = LOG_FATAL });
    fake = fake_io_new(seed);
    io = fake_io_io(fake);
    ops = *io->ops;
    ops.wall_ms = first_second;
    ops.dir_exchange = can_exchange ? ops.dir_exchange : no_exchange;
    io->ops = &ops;
    record = (struct node_record){ .state = c->from, .member_id = OLD_ID };
    data_create("member", is_etcd ? "wal" : "snap", "old");
    ASSERT(is_etcd || record_save_in(io, AT_FDCWD, "member", &record) == 0);
    next = (struct node_record){ .origin = is_etcd ? ORIGIN_ETCD : ORIGIN_STANDBY,
                                 .staging = STAGING_BUILT,
                                 .member_id = NEW_ID };
    data_create("member.next", "journal", "new"); /* for a blank successor, an abandoned build */
    ASSERT(record_save_in(io, AT_FDCWD, "member.next", &next) == 0);
    return lifecycle_rule(&record, flags, &(struct lifecycle_event){ .kind = c->event });
}

/* Returns whether the planned crash has happened. */
static bool reboot(void)
{
    bool was_dead = fake_io_is_dead(fake);
    fake_io_crash_at(fake, 0, FAKE_CRASH_PROCESS);
    if (was_dead)
        fake_io_reboot(fake);
    return was_dead;
}

static bool has_old_data(const char *dir)
{
    char snap[64], wal[64];
    snprintf(snap, sizeof snap, "%s/snap/old", dir);
    snprintf(wal, sizeof wal, "%s/wal/old", dir);
    return exists(snap) || exists(wal);
}

/* Returns NULL if the directory is entirely the old one or the new one, and nothing is lost. */
static const char *outcome_check(const struct switch_case *c, const struct transition *t,
                                 bool must_be_new)
{
    if (lifecycle_start(io, "member", &record) != 0)
        return "the node cannot start";
    if (exists("member.next") || record.staging != STAGING_DONE)
        return "the switch is unfinished";
    fake_io_crash(fake, FAKE_CRASH_POWER); /* what the node has started on must be durable */
    reboot();
    if (has_old_data("member"))
        return must_be_new || record.state != c->from || record.has_yielded ? "it was undone"
                                                                            : NULL;
    bool installs = t->action == ACTION_INSTALL;
    if (record.state != t->next || exists("member/journal/new") != installs ||
        record.former.exists == installs)
        return "the new directory is incomplete";
    return has_old_data("member.old-1") == c->keeps_old ? NULL : "the old data is misplaced";
}

/* Crashes at the nth call, and again at a random one of the recovery. Returns false after the last.
 */
static bool crash_at(const struct switch_case *c, uint64_t nth, uint64_t seed)
{
    const struct lifecycle_event event = { .kind = c->event, .former.exists = true };
    bool can_exchange = seed & 1;
    const struct transition *t = disk_create(c, seed * 1000 + nth, can_exchange);
    fake_io_crash_at(fake, nth, seed & 2 ? FAKE_CRASH_POWER : FAKE_CRASH_PROCESS);
    bool is_committed = lifecycle_commit(io, "member", t, &event, &record) == 0;
    bool is_finished = is_committed && switch_finish(io, "member") == 0;
    bool has_crashed = reboot();
    bool has_name = exists("member") || !can_exchange;
    fake_io_crash_at(fake, 1 + prng_below(fake_io_prng(fake), 80), FAKE_CRASH_POWER);
    IGNORE(lifecycle_start(io, "member", &record), "it may crash");
    reboot();
    const char *fault =
        outcome_check(c, t, c->event == EVENT_CONVERTED ? is_finished : is_committed);
    if (fault || !has_name || (!has_crashed && !is_finished))
        cr_assert_fail("event %d, call %lu, seed %lu: %s", c->event, nth, seed,
                       fault ? fault : "the switch failed, or left no directory");
    fake_io_free(fake);
    return has_crashed;
}

Test(lifecycle_switch, slow_survives_a_crash_at_every_call)
{
    static const struct switch_case cases[] = {
        { STATE_MEMBER, EVENT_YIELDED, true },  { STATE_MEMBER, EVENT_REMOVED, true },
        { STATE_STANDBY, EVENT_COPIED, true },  { STATE_JOINING, EVENT_RESTORED, false },
        { STATE_EMPTY, EVENT_CONVERTED, true },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        for (uint64_t seed = 0; seed < 8; seed++)
            for (uint64_t nth = 1; crash_at(&cases[i], nth, seed); nth++)
                continue;
}

Test(lifecycle_switch, a_conversion_starts_over_since_etcd_may_have_run_again)
{
    const struct switch_case c = { STATE_EMPTY, EVENT_CONVERTED, true };
    const struct transition *t = disk_create(&c, 1, true);
    cr_assert_eq(
        lifecycle_commit(io, "member", t, &(struct lifecycle_event){ .kind = c.event }, &record),
        0);
    cr_assert_eq(lifecycle_start(io, "member", &record), 0);
    cr_assert(has_old_data("member") && !exists("member.next") && !exists("member/lock"));
    fake_io_free(fake);
}

Test(lifecycle_switch, a_copy_is_deleted_only_if_the_cluster_has_all_of_it)
{
    for (int is_prefix = 0; is_prefix <= 1; is_prefix++) {
        const struct switch_case c = { STATE_STANDBY, EVENT_ASSIGNED, !is_prefix };
        const struct lifecycle_event event = { .kind = c.event, .is_prefix = is_prefix };
        const struct transition *t = disk_create(&c, 1, true);
        cr_assert_eq(lifecycle_commit(io, "member", t, &event, &record), 0);
        cr_assert_eq(lifecycle_start(io, "member", &record), 0);
        cr_assert(record.state == STATE_ADMITTED && !has_old_data("member"));
        cr_assert(has_old_data("member.old-1") == c.keeps_old &&
                  exists("member.old-1") == c.keeps_old);
        fake_io_free(fake);
    }
}

Test(lifecycle_switch, old_data_survives_the_deletion_of_its_successor)
{
    disk_create(&(struct switch_case){ STATE_STANDBY, EVENT_COPIED, true }, 1, true);
    cr_assert_eq(io->ops->dir_exchange(io, AT_FDCWD, "member", "member.next"), 0);
    cr_assert_eq(io->ops->tree_remove(io, AT_FDCWD, "member"), 0);
    cr_assert_eq(lifecycle_start(io, "member", &record), 0);
    cr_assert(has_old_data("member.old-1"));
    fake_io_free(fake);
}

Test(lifecycle_switch, a_second_process_changes_nothing)
{
    static const char *const locked[] = { "member", "member.next" };
    disk_create(&(struct switch_case){ STATE_STANDBY, EVENT_COPIED, true }, 1, true);
    for (size_t i = 0; i < 2; i++) {
        struct layout_lock lock;
        cr_assert_eq(layout_lock(io, locked[i], &lock), 0);
        cr_assert_eq(lifecycle_start(io, "member", &record), -EWOULDBLOCK);
        cr_assert(exists("member.next/journal/new"));
        layout_unlock(io, &lock);
    }
    fake_io_free(fake);
}

Test(lifecycle_switch, data_without_a_record_is_not_empty)
{
    disk_create(&(struct switch_case){ STATE_STANDBY, EVENT_COPIED, true }, 1, true);
    data_create("other", "journal", "log");
    cr_assert_eq(lifecycle_start(io, "other", &record), -EBADMSG);
    cr_assert(exists("other/journal/log"));
    fake_io_free(fake);
}
