/* load.h: writers that record which writes were acknowledged, and a final check of the data.
 *
 * Owner:    the writers run from demo_load_start to demo_load_stop; their records live until
 *           demo_load_done.
 * Thread:   one per writer; the functions here are for the main thread.
 * Bounds:   each writer stops after DEMO_WRITE_COUNT_MAX writes. */
#ifndef EXAMPLES_DEMO_LOAD_H
#define EXAMPLES_DEMO_LOAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "examples/demo/node.h"

enum { DEMO_WRITER_COUNT = 4, DEMO_WRITE_COUNT_MAX = 1 << 20 };

struct demo_load;

struct demo_writer {
    struct demo_load *load;
    uint32_t id;
    pthread_t thread;
    bool is_running;
    uint8_t *acknowledged; /* 0 or 1, indexed by write number */
    uint32_t write_count;  /* writes started; read only after the writer has exited */
};

struct demo_load {
    const struct demo_nodes *nodes;
    struct demo_writer writers[DEMO_WRITER_COUNT];
    pthread_mutex_t lock; /* guards the fields below */
    bool is_stopping;
    uint64_t acknowledged_count;
    uint64_t unknown_count; /* not acknowledged, and possibly written */
    uint64_t last_us;       /* time of the last acknowledgement */
    uint64_t gap_us;        /* longest time without an acknowledgement since demo_load_gap_reset */
};

bool demo_load_start(struct demo_load *load, const struct demo_nodes *nodes) MUST_USE;

uint64_t demo_load_acknowledged(struct demo_load *load);

/* Starts measuring the longest gap between acknowledged writes, which demo_load_gap_ms returns. */
void demo_load_gap_reset(struct demo_load *load);
uint64_t demo_load_gap_ms(struct demo_load *load);

void demo_load_stop(struct demo_load *load);
void demo_load_done(struct demo_load *load);

/* Reads all keys at `revision` from this node only. *ret_missing counts acknowledged writes that
 * are missing or have the wrong value. Returns false if the read fails. */
bool demo_load_verify(const struct demo_load *load, const struct demo_node *node, int64_t revision,
                      uint64_t *ret_present, uint64_t *ret_missing) MUST_USE;

#endif
