/* recipe.h: turns arbitrary bytes into a protobuf message of a given type.
 *
 * Few mutations of an encoded message still decode, and almost none make it long or deeply nested.
 * A recipe is instead a small program, interpreted according to the message's descriptor. Each
 * instruction is one byte followed by its operands:
 *
 *   field   sets a field; a number, a string or the recipe of a submessage follows
 *   end     ends the submessage
 *   repeat  sets the next field many times
 *   nest    nests the rest of the message many levels deep, if its type is recursive
 *   raw     inserts bytes verbatim, for malformed messages and unknown fields
 *
 * Counts and lengths cluster around powers of two, which are likely buffer sizes. Numbers and
 * strings favour values that exist in the member (cluster.h), so that requests refer to real keys,
 * leases and users.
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
    /* A higher round gives distinct keys, higher numbers and longer strings. */
    unsigned round;
};

struct slice recipe_message(struct recipe *r, const ProtobufCMessageDescriptor *type);
/* Returns a string suited to the field called `name`. */
struct slice recipe_text(struct recipe *r, const char *name);
/* Returns a size from 0 to slightly more than 2^bits. */
size_t recipe_size(struct recipe *r, unsigned bits);

/* ---- writing recipes, for seeds and mutations ---- */

/* The message is given as JSON, with ' in place of ". It may be followed by # and raw bytes in
 * hexadecimal. */
void recipe_put_json(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                     const char *json);
/* Writes a recipe, valid for any type, that sets this field and a few others. */
void recipe_put_generic(struct fuzz_writer *w, unsigned field);
/* Writes a random recipe. If `type` is not NULL, it often starts with a long list or deep
 * nesting. */
void recipe_put_random(struct fuzz_writer *w, const ProtobufCMessageDescriptor *type,
                       struct prng *prng);
void recipe_put_text(struct fuzz_writer *w, struct slice text);

#endif
