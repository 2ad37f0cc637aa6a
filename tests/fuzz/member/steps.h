/* steps.h: the input format of the "member" target.
 *
 * An input is a list of steps separated by STEP_SEPARATOR, so a mutation can change the length of
 * one step and leave the others intact. The first byte of a step encodes its kind and how long the
 * member runs before the next step. In client steps, a client number follows. The rest is a recipe
 * (recipe.h). */
#ifndef TESTS_FUZZ_MEMBER_STEPS_H
#define TESTS_FUZZ_MEMBER_STEPS_H

#include "tests/fuzz/member/clients.h"

#define STEP_SEPARATOR "\xf5\xf6"

enum { STEP_KIND_BITS = 5 };

/* Append new kinds before STEP_KINDS. All higher values mean STEP_CALL. */
enum step_kind {
    /* Client steps (clients.h). */
    STEP_CALL,      /* two bytes select the method */
    STEP_CALL_EACH, /* the same recipe for every method */
    STEP_MORE,
    STEP_END,
    STEP_CANCEL,
    STEP_HEADER,
    STEP_SPLIT,
    STEP_FRAME,
    STEP_GET,
    STEP_RAW,
    STEP_HANG_UP,
    STEP_LOG_IN,
    /* Peer steps (peers.h). */
    STEP_PEER_REQUEST,
    STEP_PEER_FORWARD,
    STEP_PEER_MESSAGE,
    STEP_PEER_UNKNOWN,
    STEP_PEER_DIALLED,
    STEP_PEER_RESPONSE,
    STEP_PEER_ERROR,
    /* Others. */
    STEP_ADVANCE, /* advances time by the square of a byte, in milliseconds */
    STEP_STALL,   /* an odd byte stalls the clients, an even one resumes them */
    STEP_REPEAT,  /* a count, then a step to run that many times */
    STEP_PAD,     /* a client step */
    STEP_KINDS,
};

/* Maps any number to a method. Adding a method remaps only a few numbers. */
const struct api_method *step_method(uint16_t number);

/* Consumes the next step of an input and its trailing separator. */
struct slice step_next(struct fuzz_reader *input);

/* For struct fuzz_target. */
void member_seeds(fuzz_seed_fn *add, void *owner);
size_t member_mutate(struct prng *prng, uint8_t *bytes, size_t size, size_t capacity);

#endif
