/* setting.h: one flag of holdfastd in cluster.yaml: what people may type, and how a plan shows it.
 *
 * Lifetime: strings last as in str.h.
 * Thread:   main.
 * Errors:   false or nullptr, with a message. */
#ifndef TOOLS_CTL_SETUP_SETTING_H
#define TOOLS_CTL_SETUP_SETTING_H

#include "base/error.h"
#include "tools/ctl/setup/str.h"

/* Given only if another tool manages the certificates. The first three are then required. */
#define SETTING_TLS_FILES                                                              \
    "cert-file,key-file,trusted-ca-file,client-crl-file,peer-cert-file,peer-key-file," \
    "peer-trusted-ca-file,peer-crl-file,peer-client-cert-file,peer-client-key-file"

struct setting {
    const char *key;
    const char *yaml;  /* the value, on one line */
    const char *value; /* its first item; "": none */
    size_t line;       /* in cluster.yaml */
    struct setting *next;
};

/* Returns the value in a form that every version of holdfastd reads: 168h for 7d. What is not
 * understood stays as it is, for setting_check or the validation to refuse. */
const char *setting_normalize(const char *key, const char *text, struct error *error);

/* Checks it in isolation. validate.c checks each machine's settings together. */
bool setting_check(const struct setting *s, struct error *error) MUST_USE;

/* The next two compare texts that have a line "KEY: VALUE" for each setting. */

/* Returns the comma-separated keys that differ. */
const char *setting_keys_changed(const char *before, const char *after);

/* Returns "KEY from OLD to NEW", or only the key if the values may be secret or are generated. In a
 * key with dots, the last part names the setting. */
const char *setting_change(const char *key, const char *before, const char *after);

#endif
