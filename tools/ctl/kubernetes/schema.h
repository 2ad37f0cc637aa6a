/* schema.h: the names of the protobuf fields of Kubernetes' built-in kinds.
 *
 * It covers the metadata of every kind, and the fields of common kinds that operators change or
 * that an undelete reads. Kubernetes never renumbers a field of a stable API.
 *
 * Sources:  generated.proto in k8s.io/api and k8s.io/apimachinery.
 * Thread:   any; the tables are constant. */
#ifndef TOOLS_CTL_KUBERNETES_SCHEMA_H
#define TOOLS_CTL_KUBERNETES_SCHEMA_H

#include "base/slice.h"

enum schema_type {
    SCHEMA_ANY, /* a number, text or a message, whichever the bytes look like */
    SCHEMA_TEXT,
    SCHEMA_BOOL,
    SCHEMA_TIME,
    SCHEMA_MESSAGE,
    SCHEMA_MAP, /* from text to text */
    SCHEMA_QUANTITY_MAP,
};

/* A message is an array of these, terminated by number 0. */
struct schema_field {
    uint32_t number;
    const char *name;
    enum schema_type type;
    bool is_list;
    const struct schema_field *message; /* for SCHEMA_MESSAGE */
};

/* For a kind that is not listed, returns a message that has only the metadata. */
const struct schema_field *schema_of_kind(struct slice kind);

/* Returns NULL if the field is not listed, or if `message` is NULL. */
const struct schema_field *schema_find(const struct schema_field *message, uint64_t number);

#endif
