/* step.h: inputs that are a list of steps, most of them with a protobuf message.
 *
 * A step is a byte with its kind and flags, and its bytes. A mark stands between two steps, so a
 * mutation may change the length of one and leave the others whole.
 * Few mutations of a message can still be decoded. So a step may have a recipe instead, of which
 * any bytes make a message of the right type. Thread: one. */
#ifndef TESTS_FUZZ_STEP_H
#define TESTS_FUZZ_STEP_H

#include <protobuf-c/protobuf-c.h>

#include "tests/fuzz/fuzz.h"

enum {
    STEP_KIND = 0x1f,
    STEP_ONE_TURN = 0x20, /* the next step comes while the disk is still at work */
    STEP_NO_TURN = 0x40,  /* it comes in the same turn */
    STEP_RECIPE = 0x80,
};

struct step {
    uint8_t head;
    struct fuzz_reader bytes;
};

/* Takes each step of an input, and lets the member of whole.h work in between. */
void steps_run(struct slice input, void (*take)(struct step *step));

/* The rest of the step as a message. It is valid until the next call. */
struct slice step_message(struct step *step, const ProtobufCMessageDescriptor *type);

/* ---- for seeds ---- */

void step_begin(struct fuzz_writer *w, unsigned head);
/* Writes a message that is given as JSON, with ' in place of ". */
void step_put_json(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type, const char *json);
/* Writes a recipe that begins with this field, and has a few others. */
void step_put_recipe(struct fuzz_writer *w, unsigned field);

#endif
