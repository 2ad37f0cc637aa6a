#include "server/daemon/initial_cluster.h"

#include "base/buffer.h"
#include "base/log.h"
#include "server/daemon/discovery_service.h"
#include "server/daemon/join.h"
#include "server/daemon/role_options.h"

void initial_cluster_init(struct initial_cluster *c)
{
    *c = (struct initial_cluster){ .members = &c->listed };
    membership_init(&c->listed);
    membership_init(&c->alone);
}

void initial_cluster_done(struct initial_cluster *c)
{
    membership_done(&c->listed);
    membership_done(&c->alone);
}

static enum exit_code cluster_error(enum membership_err err, const struct error *cause,
                                    struct error *error)
{
    if (err == MEMBERSHIP_OK)
        return EXIT_CODE_OK;
    error_set(error, "--initial-cluster: %s",
              error_is_set(cause) ? cause->message : membership_strerror(err));
    return EXIT_CODE_USAGE;
}

enum exit_code initial_cluster_read_alone(struct membership *alone, const struct options *o,
                                          struct error *error)
{
    struct error cause = { 0 };
    struct buffer list = buffer_growable(BUFFER_UNCAPPED);
    for (const char *url = o->initial_advertise_peer_urls; *url != '\0';) {
        size_t size = strcspn(url, ",");
        buffer_add_format(&list, "%s%s=%.*s", list.size > 0 ? "," : "", o->name, (int)size, url);
        url += size + (url[size] == ',');
    }
    enum membership_err err = membership_parse_initial(
        alone, list.size > 0 ? (const char *)list.data : "", "provisional", &cause);
    buffer_done(&list);
    return cluster_error(err, &cause, error);
}

/* Promoted standbys take native IDs, which they derive at every start. */
static enum membership_err ids_choose(struct initial_cluster *c, const struct node_record *r,
                                      const char *token)
{
    c->listed_id = membership_cluster_id(&c->listed);
    if (r->state != STATE_PROMOTED)
        return MEMBERSHIP_OK;
    struct membership native;
    membership_init(&native);
    enum membership_err err = membership_copy_native(&native, &c->listed, token);
    if (err == MEMBERSHIP_OK)
        err = membership_copy(&c->listed, &native);
    membership_done(&native);
    return err;
}

/* Leaves the list empty if discovery fails but the data directory has the members. */
static enum exit_code read_listed(struct initial_cluster *c, const struct daemon_options *options,
                                  struct error *error)
{
    const struct options *o = options->flags;
    struct error cause = { 0 };
    char token[ROLE_OPTIONS_TOKEN_BYTES_MAX];
    char found[DISCOVERY_TEXT_BYTES_MAX];
    const char *text = o->initial_cluster;
    if (options_discovers(o)) {
        bool is_dns = o->discovery_srv[0] != '\0';
        if (!(is_dns ? discovery_initial_cluster : discovery_service_read)(o, found, error)) {
            if (options->record->state == STATE_EMPTY)
                return EXIT_CODE_FAILURE;
            LOG_WARNF(
                "cannot discover the initial cluster: using the members in the data directory",
                log_text("why", error->message));
            return EXIT_CODE_OK;
        }
        LOG_INFOF(is_dns ? "found the initial cluster in DNS"
                         : "found the initial cluster in the discovery service",
                  log_text("initial-cluster", found));
        text = found;
    }
    role_options_token(options->record, o, token);
    enum membership_err err = membership_parse_initial(&c->listed, text, token, &cause);
    if (err == MEMBERSHIP_OK)
        err = ids_choose(c, options->record, token);
    return cluster_error(err, &cause, error);
}

static void urls_collect(struct initial_cluster *c, const struct options *o)
{
    const struct membership_member *listed = membership_by_name(&c->listed, o->name);
    c->own_peer = c->alone.members[0].peer;
    for (uint32_t i = 0;
         listed && i < listed->peer.count && c->own_peer.count < MEMBERSHIP_URLS_MAX; i++)
        c->own_peer.urls[c->own_peer.count++] = listed->peer.urls[i];
    for (size_t i = 0; i < o->join.count; i++)
        c->contacts[c->contact_count++] = o->join.texts[i];
    for (size_t i = 0; i < o->spare.count; i++)
        c->contacts[c->contact_count++] = o->spare.texts[i];
    for (uint32_t i = 0; i < c->former.count; i++)
        c->contacts[c->contact_count++] = c->former.urls[i];
}

enum exit_code initial_cluster_read(struct initial_cluster *c, const struct daemon_options *options,
                                    struct error *error)
{
    const struct options *o = options->flags;
    struct error cause = { 0 };
    enum node_state state = options->record->state;
    /* A standby's group is not recorded, and always comes from the flags. */
    bool is_initialised = state != STATE_EMPTY && state != STATE_STANDBY && state != STATE_PROMOTED;
    enum exit_code code = read_listed(c, options, error);
    if (code != EXIT_CODE_OK && is_initialised) {
        LOG_WARNF("ignoring a bootstrap flag that would not work on an empty data directory",
                  log_text("why", error->message));
        code = EXIT_CODE_OK;
    }
    if (code == EXIT_CODE_OK)
        code = initial_cluster_read_alone(&c->alone, o, error);
    if (code != EXIT_CODE_OK)
        return code;
    c->address_ids[0] =
        membership_member_id(&c->alone.members[0].peer, o->initial_cluster_token, 0);
    for (uint32_t i = 0; i < c->listed.member_count; i++)
        c->address_ids[i + 1] =
            membership_member_id(&c->listed.members[i].peer, o->initial_cluster_token, 0);
    bool is_listed = membership_by_name(&c->listed, o->name) != NULL;
    bool is_outsider = c->listed.member_count > 0 && !is_listed && join_has_endpoints(o);
    if (o->if_empty >= IF_EMPTY_JOIN && state == STATE_EMPTY && !is_listed && !is_outsider)
        return FAIL(error, EXIT_CODE_USAGE,
                    "--initial-cluster does not list %s: add it to the list of every member (with "
                    "the Helm chart, raise `replicas`), or use --join",
                    o->name);
    bool is_existing = strcmp(o->initial_cluster_state, "existing") == 0;
    c->former = options->record->former;
    c->only_joins =
        state == STATE_EMPTY && (is_existing || join_has_endpoints(o) || c->former.exists);
    c->members = c->only_joins ? &c->alone : &c->listed;
    urls_collect(c, o);
    /* With --force-new-cluster, each restored member would become a cluster of its own. */
    c->may_restore = o->if_empty == IF_EMPTY_RESTORE && !o->force_new_cluster;
    if (is_initialised || is_outsider || c->listed.member_count == 0)
        return EXIT_CODE_OK;
    if (c->only_joins && !join_has_endpoints(o) && c->listed.member_count == 1 &&
        !c->former.exists) {
        error_set(error, "cannot join the cluster: --initial-cluster lists no other member; add "
                         "them, or use --join");
        return EXIT_CODE_USAGE;
    }
    return cluster_error(
        membership_check_own(&c->listed, o->name, o->initial_advertise_peer_urls, &cause), &cause,
        error);
}
