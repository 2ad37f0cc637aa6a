/* recipe.h: turns any bytes into a protobuf message of a given type.
 *
 * Few mutations of an encoded message can still be decoded, and almost none make it long or deep.
 * A recipe is a small program instead, which the message's descriptor gives its meaning. Each
 * instruction is one byte and its operands:
 *
 *   field   sets a field; a number, a text or the recipe of a submessage follows
 *   end     ends the submessage
 *   repeat  sets the next field many times
 *   nest    moves the rest of the message many levels down, if its type is recursive
 *   raw     inserts bytes as they are, for malformed messages and unknown fields
 *
 * Counts and lengths cluster around powers of two, where buffers end. Numbers and texts favour
 * those that exist in the member (cluster.h), so requests refer to real keys, leases and users.
 *
 * Lifetime: a result is valid until the next call of the same function. Thread: one.
 * Bounds:   a message has fewer than RECIPE_MESSAGE_BYTES_MAX bytes. */
#ifndef TESTS_FUZZ_MEMBER_RECIPE_H
#define TESTS_FUZZ_MEMBER_RECIPE_H

#include <protobuf-c/protobuf-c.h>

#include "tests/fuzz/fuzz.h"

enum { RECIPE_MESSAGE_BYTES_MAX = 60000 };

struct recipe {
    struct fuzz_reader bytes;
    /* Repeating a recipe with a higher round gives distinct keys, higher numbers and longer texts.
     */
    unsigned round;
};

struct slice recipe_message(struct recipe *r, const ProtobufCMessageDescriptor *type);
/* `name` is that of a field, and selects suitable words. */
struct slice recipe_text(struct recipe *r, const char *name);
/* From 0 to a little more than 2^bits. */
size_t recipe_size(struct recipe *r, unsigned bits);

/* ---- writing recipes, for seeds and mutations ---- */

/* The message is given as JSON, with ' in place of ". It may be followed by # and raw bytes in
 * hexadecimal. */
void recipe_put_json(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                     const char *json);
/* A recipe for any type, which sets this field and a few others. */
void recipe_put_generic(struct fuzz_writer *w, unsigned field);
/* A random recipe. If `type` is not NULL, it often begins with a long list or deep nesting. */
void recipe_put_random(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                       struct prng *prng);
void recipe_put_text(struct fuzz_writer *w, struct slice text);

#endif
