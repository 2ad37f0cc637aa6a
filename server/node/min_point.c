#include "server/node/min_point.h"

#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/log.h"
#include "server/replica/part.h"
#include "server/replica/state.h"
#include "storage/disk/whole_file.h"

enum { RETRY_MS = 2000 };

/* The file's content, little-endian. */
enum { TERM_AT = 0, INDEX_AT = 8, CHECK_AT = 16, RECORD_BYTES = 24 };

static const struct raft_pos invalidated = { .term = UINT64_MAX, .index = 0 };

struct node_min_point {
    struct node *node;
    struct raft_pos pos;
    struct raft_pos durable;
    uint64_t retry_ms;
    bool is_saving;
    struct io_job save;
    struct raft_pos saving; /* the job's while it runs, like save_err */
    int save_err;
};

static uint64_t check_of(struct raft_pos pos)
{
    return ~(pos.term ^ pos.index);
}

static struct raft_pos load(const struct node *node)
{
    uint8_t record[RECORD_BYTES] = { 0 };
    int64_t got = whole_file_load(node->io, node->dir_fd, MIN_POINT_FILE, record, sizeof record);
    if (got == -ENOENT)
        return (struct raft_pos){ 0 };
    struct raft_pos pos = { .term = get_le64(record + TERM_AT),
                            .index = get_le64(record + INDEX_AT) };
    if (got == sizeof record && get_le64(record + CHECK_AT) == check_of(pos))
        return pos;
    LOG_ERRORF("cannot read the file \"" MIN_POINT_FILE
               "\": as a standby, this node will not serve clients");
    return (struct raft_pos){ UINT64_MAX, UINT64_MAX };
}

static void save_run(struct io_job *job)
{
    struct node_min_point *m = LIST_ENTRY(job, struct node_min_point, save);
    uint8_t record[RECORD_BYTES];
    put_le64(record + TERM_AT, m->saving.term);
    put_le64(record + INDEX_AT, m->saving.index);
    put_le64(record + CHECK_AT, check_of(m->saving));
    m->save_err = whole_file_replace(m->node->io, m->node->dir_fd, MIN_POINT_FILE,
                                     MIN_POINT_FILE ".new", slice_of(record, sizeof record));
}

static void save_done(struct io_job *job)
{
    struct node_min_point *m = LIST_ENTRY(job, struct node_min_point, save);
    m->is_saving = false;
    if (m->save_err == 0) {
        m->durable = m->saving;
    } else {
        m->retry_ms = io_now_ms(m->node->io) + RETRY_MS;
        LOG_WARNF("cannot write the file \"" MIN_POINT_FILE "\"; retrying",
                  log_text("why", strerror(-m->save_err)));
    }
    gate_leave(&m->node->gate, GATE_JOB);
}

void node_min_point_begin(struct node *node)
{
    if (node->options.is_fork)
        return;
    node->min_point->pos = node->min_point->durable = load(node);
    if (node->options.is_standby)
        node_min_point_raise(node, node_machine_state(node)->applied);
}

struct raft_pos node_min_point(const struct node *node)
{
    return node->min_point->pos;
}

bool node_min_point_is_reached(const struct node *node)
{
    if (!node->options.is_standby)
        return true;
    return !position_is_newer(node->min_point->pos, node_machine_state(node)->applied);
}

void node_min_point_raise(struct node *node, struct raft_pos pos)
{
    if (position_is_newer(pos, node->min_point->pos))
        node->min_point->pos = pos;
}

bool node_min_point_is_durable(const struct node *node)
{
    return !position_is_newer(node->min_point->pos, node->min_point->durable);
}

void node_min_point_invalidate(struct node *node)
{
    node_min_point_raise(node, invalidated);
    node_want_turn(node);
}

bool node_min_point_is_invalidated(const struct node *node)
{
    struct raft_pos pos = node->min_point->pos;
    return node->options.is_standby && pos.term == invalidated.term &&
           pos.index == invalidated.index;
}

static void min_point_on_turn(struct node *node)
{
    struct node_min_point *m = node->min_point;
    if (node_min_point_is_durable(node) || m->is_saving || node->is_leaving || node->has_failed ||
        io_now_ms(node->io) < m->retry_ms)
        return;
    m->is_saving = true;
    m->saving = m->pos;
    node_job_begin(node, &m->save, save_run, save_done);
}

static bool min_point_open(struct node *node)
{
    node->min_point = calloc(1, sizeof *node->min_point);
    if (node->min_point)
        node->min_point->node = node;
    return node->min_point;
}

static void min_point_done(struct node *node)
{
    free(node->min_point);
}

const struct node_part node_min_point_part = {
    .open = min_point_open,
    .on_turn = min_point_on_turn,
    .done = min_point_done,
};
