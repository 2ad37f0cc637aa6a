/* fields.h: flattens a value that the Kubernetes API server has stored into paths and scalars, such
 * as `spec.containers[0].image` and `nginx`.
 *
 * Built-in kinds are stored as protobuf and custom resources as JSON, and both yield the same
 * paths. A protobuf field that schema.h does not name appears under its number. Unset protobuf
 * strings are left out, and JSON strings keep their escapes.
 *
 * Owner:    the caller; nothing is allocated.
 * Thread:   any.
 * Bounds:   the value is untrusted (I9). Paths are cut at FIELDS_PATH_BYTES. JSON nested deeper
 *           than FIELDS_JSON_DEPTH_MAX is malformed, and protobuf below FIELDS_PROTOBUF_DEPTH_MAX
 *           is reported as bytes. Time is linear in the size of the value. */
#ifndef TOOLS_CTL_KUBERNETES_FIELDS_H
#define TOOLS_CTL_KUBERNETES_FIELDS_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    FIELDS_PATH_BYTES = 1024,       /* an annotation's key has at most 317 */
    FIELDS_JSON_DEPTH_MAX = 1024,   /* as for our own JSON API */
    FIELDS_PROTOBUF_DEPTH_MAX = 32, /* built-in kinds nest about 12 deep */
};

#define FIELDS_PROTOBUF_MAGIC slice_of("k8s", 4)

enum field_type {
    FIELD_STRING,
    FIELD_LITERAL, /* a number, Boolean or time, or an empty object or array */
    /* A null, or an unnamed protobuf field that is 0 or empty. Kubernetes writes most unset fields
     * this way, but also `runAsUser: 0`. */
    FIELD_BLANK,
};

/* `path` is valid during the call. So is `text`, except that a string points into the value. */
typedef void field_fn(void *owner, struct slice path, struct slice text, enum field_type type);

/* Returns false if the value is malformed or in neither format, possibly after some calls. */
bool fields_visit(struct slice value, field_fn *visit, void *owner) MUST_USE;

#endif
