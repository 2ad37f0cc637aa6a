/* load.h: writers that record which writes were acknowledged, and the check of the data afterwards.
 *
 * Owner:    demo_load_start's writers run until demo_load_stop; the record lives until
 *           demo_load_done.
 * Thread:   one per writer; the functions here are for the main thread.
 * Bounds:   DEMO_WRITE_COUNT_MAX writes per writer, which then ends. */
#ifndef TOOLS_DEMO_LOAD_H
#define TOOLS_DEMO_LOAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "tools/demo/node.h"

enum { DEMO_WRITER_COUNT = 4, DEMO_WRITE_COUNT_MAX = 1 << 20 };

struct demo_load;

struct demo_writer {
    struct demo_load *load;
    uint32_t id;
    pthread_t thread;
    bool is_running;
    uint8_t *acknowledged; /* 0 or 1, by the write's number */
    uint32_t write_count;  /* writes begun; the main thread reads it after the writer has ended */
};

struct demo_load {
    const struct demo_nodes *nodes;
    struct demo_writer writers[DEMO_WRITER_COUNT];
    pthread_mutex_t lock; /* guards the fields below */
    bool stops;
    uint64_t acknowledged_count;
    uint64_t unknown_count; /* not acknowledged, and possibly written */
    uint64_t last_us;       /* when the last acknowledgement came */
    uint64_t gap_us;        /* longest time without an acknowledgement since demo_load_watch */
};

bool demo_load_start(struct demo_load *load, const struct demo_nodes *nodes) MUST_USE;

uint64_t demo_load_acknowledged(struct demo_load *load);

/* Starts to measure the longest time without an acknowledged write. demo_load_gap_ms returns the
 * longest since then. */
void demo_load_watch(struct demo_load *load);
uint64_t demo_load_gap_ms(struct demo_load *load);

void demo_load_stop(struct demo_load *load);
void demo_load_done(struct demo_load *load);

/* Reads all keys at `revision` from this node only. *ret_missing counts acknowledged writes that
 * are missing or have another value. False: the node could not be read. */
bool demo_load_verify(const struct demo_load *load, const struct demo_node *node, int64_t revision,
                      uint64_t *ret_present, uint64_t *ret_missing) MUST_USE;

#endif
