/* reach.h: notes which of the store's mechanisms the crash images have covered, so that a scenario
 * fails if it no longer reaches the one that it is meant to test.
 *
 * Images are built before every recorded operation, so a mechanism is covered if it runs during a
 * recording. The linker redirects two functions of storage/tree here (tools/make/test.mk).
 *
 * Thread: one. */
#ifndef TESTS_CRASH_REACH_H
#define TESTS_CRASH_REACH_H

enum reach {
    REACH_COMPRESSED_CHUNKS = 1, /* a value needs several rows even when compressed */
    REACH_REPACK = 2,
    REACH_HOLE = 4,
    REACH_SPILL = 8, /* an image has some of a revocation's tombstones, unpublished */
};

void reach_note(enum reach what);

/* Returns all that this process has noted. */
enum reach reach_noted(void);

#endif
