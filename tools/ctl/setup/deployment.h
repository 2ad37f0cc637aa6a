/* deployment.h: the operator's directory, from which the files of all machines are generated.
 *
 *     cluster.yaml   the description, which only the operator edits, and which may be in git
 *     files/         further files for every machine, such as credentials
 *     operator/      the CA, the backup keys, the ledger, and root's certificate and context
 *     .gitignore     keeps all of that but the description out of git
 *     NAME/          generated: a machine's /etc/holdfast, or a client's certificate and context
 *
 * These functions change the files only in memory (files.h), and describe in `notes` what an
 * operator should confirm. Generating is idempotent, so an interrupted run can be repeated.
 *
 * Owner:    the caller. Strings last as in str.h.
 * Thread:   main; blocking.
 * Errors:   false, with a message in deployment.error. */
#ifndef TOOLS_CTL_SETUP_DEPLOYMENT_H
#define TOOLS_CTL_SETUP_DEPLOYMENT_H

#include "backup/format/keys.h"
#include "backup/repository/portable.h"
#include "rpc/wire/tls_issue.h"
#include "tools/ctl/setup/context.h"
#include "tools/ctl/setup/description.h"
#include "tools/ctl/setup/files.h"
#include "tools/ctl/setup/ledger.h"

#define DEPLOYMENT_DATA_DIR      "/var/lib/holdfast/data"
#define DEPLOYMENT_OVERRIDE_FILE "override.yaml"
/* Exists once the regions have been seen to reach each other. Clients then get both. */
#define DEPLOYMENT_CONNECTED_FILE "operator/regions-connected"
/* On a machine. The first two are in operator/ too. */
#define DEPLOYMENT_CA_FILE   "ca.crt"
#define DEPLOYMENT_CRL_FILE  "revoked.crl"
#define DEPLOYMENT_CERT_FILE "node.crt"
#define DEPLOYMENT_KEY_FILE  "node.key"
#define DEPLOYMENT_KEYS_FILE "backup.keys"
#define DEPLOYMENT_TLS_FILES \
    DEPLOYMENT_CA_FILE "," DEPLOYMENT_CRL_FILE "," DEPLOYMENT_KEY_FILE "," DEPLOYMENT_CERT_FILE
#define DEPLOYMENT_DIGEST_KEY_FILE "ledger.key"         /* in operator/ too */
#define DEPLOYMENT_ROLLOUT_FILE    "rollout"            /* only on a machine; see gate.c */
#define DEPLOYMENT_PRUNER_FILE     "pruner.credentials" /* only in operator/ */

#define DEPLOYMENT_EDIT_NOTE "Record the changes to " DESCRIPTION_FILE

struct deployment {
    struct files files;
    struct description description;
    struct ledger ledger;
    const char *shared_files; /* the comma-separated names in files/ */
    const char *renewals;     /* the names whose certificates to reissue, or "all" */
    const char *notes;        /* lines */
    const char *advice;       /* paragraphs: what the operator must do afterwards */
    bool is_edited;           /* the description or files/ differ from the last generation */
    bool imports_files;       /* the paths in the URLs are this machine's, as given to `init` */
    bool is_dry;              /* repositories are only read, and nothing may be committed */
    const char *unmarked;     /* lines: the URLs of the new repositories, which a commit marks */
    struct output *report;    /* for the test of a new repository; may be NULL */
    struct error *error;
};

/* ---- deployment.c ---- */

/* Locks the directory, if it exists, until the process exits. Reads nothing. */
bool deployment_open(struct deployment *d, const char *dir, struct error *error) MUST_USE;

/* Reads the description and files/, which need no ledger and no secrets. */
bool deployment_read_description(struct deployment *d) MUST_USE;

/* Reads the ledger too. */
bool deployment_read(struct deployment *d) MUST_USE;

const char *deployment_required_text(struct deployment *d, const char *name); /* or NULL */

/* Generates the files, marks new repositories, and writes the files. With `is_applied`, the ledger
 * also records the description. */
bool deployment_commit(struct deployment *d, bool is_applied) MUST_USE;

/* Makes sure that .gitignore keeps the secrets out of git. Call it before any of them is put. */
void deployment_ignore_secrets(struct deployment *d);

/* Closes a directory that git or mkdir has created to other users, or prints a warning. The
 * machines' secrets in it have the modes that they need there, which let the group read them. */
void deployment_make_private(const struct deployment *d);

static inline const char *deployment_repository(const struct deployment *d) /* "": none */
{
    return description_value(&d->description, nullptr, "backup-repository");
}

/* Returns the event that added the machine, or NULL if it is unknown or retired. */
const struct ledger_event *deployment_added(const struct deployment *d, const char *name,
                                            const char *host);
bool deployment_lists(const struct deployment *d, const char *name, const char *host);

void deployment_note(struct deployment *d, const char *line);
void deployment_advise(struct deployment *d, const char *paragraph); /* unless it has already */

/* ---- generate.c ---- */

/* Brings all generated files up to date. */
bool deployment_generate(struct deployment *d) MUST_USE;
bool deployment_generate_machines(struct deployment *d) MUST_USE; /* enough after a new event */

/* Returns the comma-separated names of the files that each machine gets, and of those among them
 * that only `apply` and `pull` read. */
const char *deployment_machine_files(const struct deployment *d);
const char *deployment_record_files(const struct deployment *d);

mode_t deployment_mode_of(const char *name); /* on a machine */

/* Returns where a machine's file is copied from, or NULL if it is the machine's own. */
const char *deployment_source_of(const struct deployment *d, const char *name);

/* Returns the comma-separated clients whose certificates deployment_generate would revoke. */
const char *deployment_removed_clients(const struct deployment *d);

/* Revokes the certificates of a machine that has left the cluster, and forgets it. */
void deployment_retire(struct deployment *d, const char *name, const char *host);

/* ---- configuration.c ---- */

/* Works without a ledger too, for the validation. */
const char *configuration_of_node(const struct deployment *d, const struct machine *m);
const char *configuration_of_context(const struct deployment *d, const char *stem,
                                     const char *repository, bool joins_regions);

/* ---- validate.c ---- */

struct remote;

/* Fails unless holdfastd would start with the machine's configuration, and finds it safe. Files
 * that only the machine has are read from `remote`. If that is NULL, their paths are appended to
 * the comma-separated list *unchecked, unless that is NULL too. */
bool validate_machine(struct deployment *d, const struct machine *m, struct remote *remote,
                      const char **unchecked) MUST_USE;

/* Likewise for all machines, without ssh. */
bool validate_all(struct deployment *d, const char **unchecked) MUST_USE;

/* ---- shared_files.c ---- */

bool shared_files_read(struct deployment *d) MUST_USE;
bool shared_files_record(struct deployment *d) MUST_USE; /* adds their new versions to the ledger */

enum file_version : uint8_t {
    VERSION_UNRECORDED, /* the ledger has no digest of that name, or not with this key */
    VERSION_CURRENT,
    VERSION_EARLIER,
    VERSION_OTHER, /* or absent */
};
enum file_version shared_files_version(const struct ledger *l, struct slice key, const char *name,
                                       struct slice contents);

/* ---- repositories.c ---- */

/* Tests what is new about the repositories, and creates the backup keys for the first. */
bool repositories_prepare(struct deployment *d) MUST_USE;
bool repositories_mark(struct deployment *d) MUST_USE; /* those that are new */

/* Returns what the ledger records once a repository at this location has been tested. */
const char *deployment_location_digest(const char *url);

/* ---- repository_url.c ---- */

/* Returns the name in files/ of a file that the URL names, or NULL. */
const char *repository_url_shared_file(const char *url, enum portable_file file);

/* Returns the URL with another path for a file that it names. */
const char *repository_url_with_path(const char *url, enum portable_file file, const char *path);

/* Returns the URL with the paths that its shared files have on this machine. */
const char *repository_url_here(const struct deployment *d, const char *url);

/* Returns a bucket's URL with other credentials: for S3, the file's default profile. */
const char *repository_url_with_credentials(const char *url, const char *path);

/* Adds the options that this shell supplies to a setting's URL, and shares their files. `init`
 * writes the result to the description, and `apply` to the ledger. Warns of what else the machines
 * need. Returns the URL to test on this machine, or NULL. */
const char *repository_url_complete(struct deployment *d, const char *key) MUST_USE;

/* Completes a setting's URL as the ledger says. */
void repository_url_recall(struct deployment *d, const char *key);

/* ---- outside_ca.c: certificates that another tool manages ---- */

/* These tell the operator what to have issued or revoked. `host` is "" for a client. */
void outside_ca_add_client(struct deployment *d, const char *name);
void outside_ca_revoke(struct deployment *d, const char *name, const char *host);

/* Returns the comma-separated names of the files in operator/ that the operator has yet to supply.
 */
const char *outside_ca_missing(struct deployment *d);

/* Fails unless the machines and the operator would accept each other's certificates. `remotes` has
 * one for each machine of the description, which may be closed. */
bool outside_ca_check(struct deployment *d, struct remote *remotes) MUST_USE;

/* ---- authority.c ---- */

bool authority_rotate(struct deployment *d) MUST_USE; /* or creates the first CA */
bool authority_finish(struct deployment *d) MUST_USE; /* withdraws the trust in all older ones */

/* Makes sure that STEM.crt and STEM.key are a valid pair, of a client if `hosts` is "". A client's
 * may also be in another copy of the directory. */
bool authority_certify(struct deployment *d, const char *stem, const char *name, const char *hosts)
    MUST_USE;

/* If root's certificate is in another copy of the directory, but the CA's key is here, issues one
 * for this run, which is neither stored nor recorded. Otherwise leaves *ret_pair empty. */
bool authority_session(struct deployment *d, struct tls_pair *ret_pair) MUST_USE;

/* Whether the bundle has a CA of this cluster, which has revoked certificates. */
bool authority_has_revoked(const struct deployment *d, struct slice bundle);

/* Revokes all certificates with that name whose first host is `host`, and returns their number. */
size_t authority_revoke(struct deployment *d, const char *name, const char *host);

/* Brings ca.crt and the revocation list into line with the ledger. */
bool authority_update(struct deployment *d) MUST_USE;

/* Takes the CAs that the ledger calls for from a machine's bundle. Returns the key IDs of those
 * that are new, or NULL if the current CA is still missing. */
const char *authority_import(struct deployment *d, struct slice certs);

/* Whether every certificate in `others` is in the bundle. */
bool authority_includes(struct slice bundle, struct slice others);

/* ---- archive_keys.c: the backup keys ---- */

bool archive_keys_create(struct deployment *d) MUST_USE;
bool archive_keys_adopt(struct deployment *d) MUST_USE; /* records existing ones in the ledger */

/* Adds decryption keys to the recovery key and the standbys' file. No key is ever removed. */
bool archive_keys_rotate(struct deployment *d) MUST_USE;
bool archive_keys_finish(struct deployment *d) MUST_USE; /* encrypts to the new keys only */
bool archive_keys_is_rotating(const struct deployment *d);

/* Returns the list with the names of the files that lack their latest decryption key. */
const char *archive_keys_add_obsolete(struct deployment *d, const char *list);

/* Rebuilds the operator's copies from the ledger and a machine's key file, which may lag behind it.
 * Keeps all decryption keys. */
bool archive_keys_import(struct deployment *d, const char *text) MUST_USE;

#endif
