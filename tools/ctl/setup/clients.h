/* clients.h: the clients in cluster.yaml, and the access that they declare.
 *
 * Lifetime: everything lasts as in str.h.
 * Thread:   main.
 * Errors:   as in document.h. */
#ifndef TOOLS_CTL_SETUP_CLIENTS_H
#define TOOLS_CTL_SETUP_CLIENTS_H

#include "tools/ctl/setup/str.h"

/* The numbers are those of etcd's permissions. */
enum access : uint8_t { ACCESS_READ, ACCESS_WRITE, ACCESS_READWRITE, ACCESS_UNSET };
extern const char *const clients_access_names[ACCESS_UNSET];

struct grant {
    const char *prefix; /* never empty */
    enum access access;
    uint64_t bytes_max; /* of its quota; 0: no limit, like the next */
    uint64_t keys_max;
    struct grant *next;
};

/* A client that has prefixes. Any other only gets a certificate. */
struct application {
    const char *name;
    struct grant *grants;
    struct application *next;
};

struct document;
struct yaml_node_s;

/* Reads the value of a client's entry, and appends it to the list unless it is empty. */
bool clients_read(struct document *doc, const char *name, const struct yaml_node_s *value,
                  struct application **list) MUST_USE;

/* These return nullptr if there is none. */
const struct application *clients_find(const struct application *list, const char *name);
const struct grant *clients_find_quota(const struct application *list, const char *prefix);

/* Returns "1.1 GB and 1000 keys", or "none". */
const char *clients_quota_text(uint64_t bytes_max, uint64_t keys_max);

#endif
