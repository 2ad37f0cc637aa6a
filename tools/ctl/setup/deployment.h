/* deployment.h: the directory that `init` writes, with one subdirectory per machine, one per client
 * and one for the operator.
 *
 * Those files are the only state. Each run reads them, adds what its flags ask for, and writes what
 * is missing or depends on the additions, so an interrupted run can be repeated.
 *
 * Owner:    the caller.
 * Thread:   main; blocking.
 * Bounds:   DEPLOYMENT_PARTS_MAX machines and clients.
 * Errors:   false, with a message in deployment.error. */
#ifndef TOOLS_CTL_SETUP_DEPLOYMENT_H
#define TOOLS_CTL_SETUP_DEPLOYMENT_H

#include "tools/ctl/context.h"
#include "tools/ctl/setup/files.h"

#define DEPLOYMENT_OPERATOR "operator"

enum {
    DEPLOYMENT_PARTS_MAX = 512,
    PART_NAME_BYTES = 64,
    PART_HOST_BYTES = 256,
    PART_URL_BYTES = 512
};

/* The roles at the first start. A failover does not change them here. */
enum part_role { PART_MEMBER, PART_STANDBY, PART_CLIENT };

/* A machine or a client. */
struct part {
    enum part_role role;
    char name[PART_NAME_BYTES];
    char zone[PART_NAME_BYTES];
    char host[PART_HOST_BYTES]; /* an IPv6 address has no brackets */
    char client_url[PART_URL_BYTES];
    char peer_url[PART_URL_BYTES];
    bool is_new;
    bool has_changed; /* set by deployment_write */
};

struct deployment_repository {
    char url[CONTEXT_VALUE_BYTES]; /* "": none */
    bool is_given;                 /* by this run; its credentials have yet to be copied */
};

struct deployment {
    const char *dir;
    struct part parts[DEPLOYMENT_PARTS_MAX];
    size_t part_count;
    char token[PART_HOST_BYTES]; /* "": the deployment is new */
    struct deployment_repository backup;
    struct deployment_repository witness;
    struct slice renewals; /* the names whose certificates to reissue, or "all" */
    struct error *error;
};

/* Loads whatever `dir` has. It need not exist. */
bool deployment_read(struct deployment *d) MUST_USE;

/* Adds NAME=HOST[,zone=ZONE], or NAME for a client, unless the deployment has it already. */
bool deployment_add(struct deployment *d, enum part_role role, const char *spec) MUST_USE;

struct part *deployment_find(struct deployment *d, struct slice name); /* NULL: none */
size_t deployment_count(const struct deployment *d, enum part_role role);

/* Returns the path of a file in the operator's directory. */
struct path deployment_file(const struct deployment *d, const char *name);

bool deployment_write(struct deployment *d, const struct ctl *ctl) MUST_USE;

#endif
