/* reach.h: notes which of the store's mechanisms the crash images have covered, so that a scenario
 * fails if it no longer reaches the one that it is meant to test.
 *
 * Images are built before every recorded operation, so a mechanism is covered if it runs during a
 * recording. The linker redirects some functions of storage/tree here (tools/make/test.mk).
 *
 * Thread: one. */
#ifndef TESTS_CRASH_REACH_H
#define TESTS_CRASH_REACH_H

enum reach {
    REACH_COMPRESSED_SPAN = 1, /* a value needs several blocks even when compressed */
    REACH_REPACK = 2,
    REACH_HOLE = 4,
    REACH_SPILL = 8,        /* an image has some of a revocation's tombstones, unpublished */
    REACH_SPAN = 16,        /* a record continues in another block */
    REACH_KEY_REWRITE = 32, /* a flush merges new rows into an existing key block */
    REACH_KEY_SPLIT = 64,
    REACH_KEY_COLLECTION = 128,
    REACH_RECORD_COLLECTION = 256,
};

void reach_note(enum reach what);

/* Returns all that this process has noted. */
enum reach reach_noted(void);

#endif
