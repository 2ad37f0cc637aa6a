/* visited.h: the set of configurations that a search has visited. A configuration is the set of
 * operations placed so far and the state after them.
 *
 * Operations of known and of unknown outcome are numbered separately, each from 0 in invocation
 * order. The bitmap of the known ones is therefore a run of ones, a short mixed part and then
 * zeros, and only the mixed part is stored. The unknown ones add a few bits.
 *
 * Owner: the search. Bounds: bytes_max. */
#ifndef TESTS_CHECK_VISITED_H
#define TESTS_CHECK_VISITED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct check_bits {
    uint64_t *words;
    size_t word_count;
    size_t low;  /* all words before this one are all ones */
    size_t high; /* this word and all after it are zero */
};

struct check_visited {
    struct check_bits known;
    struct check_bits unknown;
    uint64_t *scratch;
    uint64_t *stored; /* configurations, each as its size in words and then the words */
    size_t stored_words;
    size_t stored_cap;
    size_t *slots; /* 1 + position in kept; 0: empty */
    size_t slot_count;
    size_t count;
    size_t bytes_max;
};

enum check_visited_result { CHECK_VISITED_NEW, CHECK_VISITED_ALREADY, CHECK_VISITED_FULL };

/* Returns false if out of memory. */
bool check_visited_open(struct check_visited *t, size_t known_count, size_t unknown_count,
                        size_t bytes_max);
void check_visited_close(struct check_visited *t);

void check_bits_set(struct check_bits *b, size_t i);
void check_bits_clear(struct check_bits *b, size_t i);

/* Adds the configuration formed by the current bitmaps and this state. */
enum check_visited_result check_visited_add(struct check_visited *t, uint64_t state);

/* Iterates over the states of the stored configurations. *position must start at 0. Returns false
 * at the end. */
bool check_visited_next_state(const struct check_visited *t, size_t *position, uint64_t *ret_state);

#endif
