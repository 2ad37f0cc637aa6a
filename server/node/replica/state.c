#include "server/node/replica/state.h"

void node_fail(struct node *node, enum exit_code code, const char *what, const char *why)
{
    if (node->has_failed)
        return;
    node->has_failed = true;
    struct error text;
    error_set(&text, "%s: %s; stopping this node", what, why);
    node->options.on_fatal(node->options.owner, code, text.message);
}

void node_halt(struct node *node)
{
    node->has_failed = true;
}

void node_want_turn_in(struct node *node, uint64_t ms)
{
    io_wake_at(node->io, io_now_ms(node->io) + ms);
}

void node_want_turn(struct node *node)
{
    node_want_turn_in(node, 0);
}

bool node_may_extend_log(const struct node *node)
{
    return node_leads(node) && !node_is_read_only(node) && !node_is_fenced(node) &&
           !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_READONLY);
}

void node_job_begin(struct node *node, struct io_job *job, void (*run)(struct io_job *),
                    void (*done)(struct io_job *))
{
    work_begin(&node->work, WORK_JOB);
    /* The node waits for these jobs, and IO_POOL_BACKGROUND makes little progress on a busy
     * machine. */
    io_job_start(node->io, job, IO_POOL_DISK, run, done);
}

enum exit_code node_error_set(struct error *error, enum exit_code code, const char *what,
                              const char *path, const char *why)
{
    error_set(error, "%.80s %.150s: %.250s", what, path, why);
    return code;
}

void node_random_fill(struct io *io, uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i += sizeof(uint64_t)) {
        uint64_t random = io->ops->random(io);
        memcpy(bytes + i, &random, size - i < sizeof random ? size - i : sizeof random);
    }
}

const struct cipher_keys *node_keys(const struct node *node)
{
    return node->keys.count > 0 ? &node->keys : NULL;
}

struct store_options node_store_options(const struct node *node)
{
    return (struct store_options){
        .io = node->io,
        .path = node->options.store_path,
        .map_bytes = node->options.map_bytes,
        .dirty_bytes_max = node->options.store_dirty_bytes_max,
        .readers_max = node->options.views_max + 16,
        .cluster_id = node->record.cluster_id,
        .keys = node_keys(node),
    };
}
