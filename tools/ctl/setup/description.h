/* description.h: cluster.yaml, in which the operator describes the machines and their settings.
 * docs/configuration.md has the format.
 *
 * Owner:    the caller (embedded). Strings last as in str.h.
 * Thread:   main.
 * Bounds:   DESCRIPTION_LIST_MAX machines in each list.
 * Errors:   false, with a message that names the line. */
#ifndef TOOLS_CTL_SETUP_DESCRIPTION_H
#define TOOLS_CTL_SETUP_DESCRIPTION_H

#include "tools/ctl/setup/clients.h"
#include "tools/ctl/setup/setting.h"

#define DESCRIPTION_FILE "cluster.yaml"

/* The list that has the machine. A failover swaps the duties of the first two, but not the file. */
enum role { ROLE_MEMBER, ROLE_STANDBY, ROLE_SPARE, ROLE_COUNT };
extern const char *const description_lists[ROLE_COUNT];

enum {
    DESCRIPTION_LIST_MAX = 9, /* more voters only make writes slower */
    DESCRIPTION_MACHINES_MAX = ROLE_COUNT * DESCRIPTION_LIST_MAX,
    DESCRIPTION_CERTIFICATE_DAYS = 5 * 365,
};

struct machine {
    const char *name;
    const char *host; /* an IPv6 address has no brackets */
    enum role role;
    struct setting *settings; /* its own */
};

struct description {
    const char *digest;                                /* of the file */
    struct machine machines[DESCRIPTION_MACHINES_MAX]; /* in order of name */
    size_t machine_count;
    const char *clients; /* comma-separated, like the next */
    const char *load_balancers;
    struct application *applications; /* some of the clients */
    bool has_outside_ca; /* another tool manages the certificates: the settings name their files */
    uint32_t certificate_days;
    struct setting *settings;
};

bool description_parse(struct description *d, const char *path, struct slice text,
                       struct error *error) MUST_USE;

/* Returns a new description. Each argument has the indented lines of its section. */
const char *description_text(const char *members, const char *standbys, const char *clients,
                             const char *settings);

/* Returns a line "KEY: VALUE" for each thing that it says, with keys such as members.n1.host. */
const char *description_flatten(const struct description *d);

/* Replaces the first value of a shared setting that has one, but not in the file. */
void description_set(struct description *d, const char *key, const char *value);

/* Returns the machine's own setting, or else the shared one, or NULL. `m` may be NULL. */
const struct setting *description_setting(const struct description *d, const struct machine *m,
                                          const char *key);
/* Likewise for its first value, or "". */
const char *description_value(const struct description *d, const struct machine *m,
                              const char *key);

const struct machine *description_find(const struct description *d, const char *name);
size_t description_count(const struct description *d, enum role role);

/* Whether the setting is for one recovery, and so belongs in a machine's override. */
bool description_is_one_time(const char *key);

const char *description_client_url(const char *host);
const char *description_peer_url(const char *host);

/* Returns the text as a YAML scalar. */
const char *description_quote(const char *text);

#endif
