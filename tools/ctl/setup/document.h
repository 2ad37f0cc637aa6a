/* document.h: reads a YAML file that people write, with merge keys but only one document.
 *
 * Owner:    the caller (embedded). Nodes last until document_read returns, strings as in str.h.
 * Thread:   main.
 * Bounds:   DOCUMENT_MERGES_MAX, since aliases can make a small file recursive or very large.
 * Errors:   false or nullptr, with a message. document.line then says where. */
#ifndef TOOLS_CTL_SETUP_DOCUMENT_H
#define TOOLS_CTL_SETUP_DOCUMENT_H

#include <yaml.h>

#include "base/error.h"
#include "tools/ctl/setup/str.h"

constexpr size_t DOCUMENT_MERGES_MAX = 4096;

/* Set the first two fields, and leave the rest zero. */
struct document {
    void *context;
    struct error *error;
    size_t line; /* of the latest key or item */
    size_t merge_count;
    yaml_document_t tree;
};

typedef bool document_entry_fn(struct document *doc, const char *key, const yaml_node_t *value,
                               void *owner);

/* Reads the top-level mapping, as document_mapping does. Keys that begin with x- only hold anchors,
 * and are skipped. */
bool document_read(struct document *doc, struct slice text, const char *example,
                   document_entry_fn *read, void *owner) MUST_USE;

/* Passes each key to `read` once. An empty value counts as an empty mapping. `example` is an entry
 * to show if the node is something else. */
bool document_mapping(struct document *doc, const yaml_node_t *node, const char *example,
                      document_entry_fn *read, void *owner) MUST_USE;

/* Fails unless the node is a scalar on one line. */
const char *document_scalar(struct document *doc, const yaml_node_t *node);

/* Anything but a list counts as a list of itself. Returns nullptr after the last item. */
const yaml_node_t *document_item(struct document *doc, const yaml_node_t *list, ptrdiff_t i);

#endif
