#include "tests/check/visited.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/checksum.h"

enum { SLOTS_INITIAL = 1024, HEADER_WORDS = 3 };

static bool bits_open(struct check_bits *b, size_t count)
{
    b->word_count = count / 64 + 1;
    b->words = calloc(b->word_count, sizeof *b->words);
    return b->words != NULL;
}

void check_bits_set(struct check_bits *b, size_t i)
{
    size_t word = i / 64;
    ASSERT(word < b->word_count);
    b->words[word] |= UINT64_C(1) << i % 64;
    if (word >= b->high)
        b->high = word + 1;
    while (b->low < b->high && b->words[b->low] == UINT64_MAX)
        b->low++;
}

void check_bits_clear(struct check_bits *b, size_t i)
{
    size_t word = i / 64;
    ASSERT(word < b->word_count);
    b->words[word] &= ~(UINT64_C(1) << i % 64);
    if (word < b->low)
        b->low = word;
    while (b->high > b->low && b->words[b->high - 1] == 0)
        b->high--;
}

bool check_visited_open(struct check_visited *t, size_t known_count, size_t unknown_count,
                        size_t bytes_max)
{
    *t = (struct check_visited){ .bytes_max = bytes_max, .slot_count = SLOTS_INITIAL };
    t->slots = calloc(t->slot_count, sizeof *t->slots);
    if (t->slots && bits_open(&t->known, known_count) && bits_open(&t->unknown, unknown_count)) {
        t->scratch = malloc((HEADER_WORDS + t->known.word_count + t->unknown.word_count) *
                            sizeof *t->scratch);
        if (t->scratch)
            return true;
    }
    check_visited_close(t);
    return false;
}

void check_visited_close(struct check_visited *t)
{
    free(t->known.words);
    free(t->unknown.words);
    free(t->scratch);
    free(t->stored);
    free(t->slots);
    *t = (struct check_visited){ 0 };
}

/* Writes the configuration to t->scratch. Returns its size in words. */
static size_t configuration(struct check_visited *t, uint64_t state)
{
    const struct check_bits *k = &t->known, *u = &t->unknown;
    size_t known = k->high - k->low, unknown = u->high;
    t->scratch[0] = state;
    t->scratch[1] = k->low;
    t->scratch[2] = known;
    if (known > 0)
        memcpy(t->scratch + HEADER_WORDS, k->words + k->low, known * sizeof *k->words);
    if (unknown > 0)
        memcpy(t->scratch + HEADER_WORDS + known, u->words, unknown * sizeof *u->words);
    return HEADER_WORDS + known + unknown;
}

static struct slice stored_at(const struct check_visited *t, size_t place)
{
    return slice_of(t->stored + place + 1, t->stored[place] * sizeof *t->stored);
}

static size_t slot_of(const size_t *slots, size_t slot_count, const struct check_visited *t,
                      struct slice bytes)
{
    size_t i = checksum(bytes, 0) & (slot_count - 1);
    while (slots[i] != 0 && !slice_equal(stored_at(t, slots[i] - 1), bytes))
        i = (i + 1) & (slot_count - 1);
    return i;
}

static bool slots_grow(struct check_visited *t)
{
    if (t->count * 2 < t->slot_count)
        return true;
    size_t slot_count = t->slot_count * 2;
    size_t *slots = calloc(slot_count, sizeof *slots);
    if (!slots)
        return false;
    for (size_t i = 0; i < t->slot_count; i++) {
        if (t->slots[i] != 0)
            slots[slot_of(slots, slot_count, t, stored_at(t, t->slots[i] - 1))] = t->slots[i];
    }
    free(t->slots);
    t->slots = slots;
    t->slot_count = slot_count;
    return true;
}

enum check_visited_result check_visited_add(struct check_visited *t, uint64_t state)
{
    size_t words = configuration(t, state);
    struct slice bytes = slice_of(t->scratch, words * sizeof *t->scratch);
    size_t slot = slot_of(t->slots, t->slot_count, t, bytes);
    if (t->slots[slot] != 0)
        return CHECK_VISITED_ALREADY;
    if ((t->stored_words + words + 1) * sizeof *t->stored + t->slot_count * sizeof *t->slots >
            t->bytes_max ||
        !ARRAY_RESERVE(t->stored, t->stored_cap, t->stored_words + words + 1))
        return CHECK_VISITED_FULL;
    t->slots[slot] = t->stored_words + 1;
    t->stored[t->stored_words] = words;
    memcpy(t->stored + t->stored_words + 1, t->scratch, bytes.size);
    t->stored_words += words + 1;
    t->count++;
    return slots_grow(t) ? CHECK_VISITED_NEW : CHECK_VISITED_FULL;
}

bool check_visited_next_state(const struct check_visited *t, size_t *position, uint64_t *ret_state)
{
    if (*position >= t->stored_words)
        return false;
    *ret_state = t->stored[*position + 1];
    *position += t->stored[*position] + 1;
    return true;
}
