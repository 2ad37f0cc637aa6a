#include "tools/ctl/setup/deployment.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "server/daemon/options.h"

struct path deployment_file(const struct deployment *d, const char *name)
{
    return path_join(path_join(d->dir, DEPLOYMENT_OPERATOR).text, name);
}

struct part *deployment_find(struct deployment *d, struct slice name)
{
    for (size_t i = 0; i < d->part_count; i++)
        if (slice_is_text(name, d->parts[i].name))
            return &d->parts[i];
    return NULL;
}

size_t deployment_count(const struct deployment *d, enum part_role role)
{
    size_t count = 0;
    for (size_t i = 0; i < d->part_count; i++)
        count += d->parts[i].role == role;
    return count;
}

/* Keeps the parts in order of name, so that every run writes the same lists. */
static bool part_insert(struct deployment *d, const struct part *part)
{
    if (d->part_count == DEPLOYMENT_PARTS_MAX)
        return error_set(d->error, "a deployment has at most %d machines and clients",
                         DEPLOYMENT_PARTS_MAX);
    size_t at = d->part_count++;
    for (; at > 0 && strcmp(d->parts[at - 1].name, part->name) > 0; at--)
        d->parts[at] = d->parts[at - 1];
    d->parts[at] = *part;
    return true;
}

static bool text_copy(char *to, size_t to_bytes, const char *text)
{
    struct buffer buffer = buffer_text(to, to_bytes);
    return buffer_add_text(&buffer, text ? text : "");
}

/* ---- existing directories ---- */

static bool node_parse(struct deployment *d, const struct options *o, struct part *p)
{
    const char *url = o->initial_advertise_peer_urls;
    p->role = strcmp(o->initial_cluster_state, "primary") == 0 || o->standby_of[0] == '\0'
                  ? PART_MEMBER
                  : PART_STANDBY;
    return strcmp(o->name, p->name) == 0 && strchr(url, ',') == NULL &&
           (sscanf(url, "https://[%255[^]]", p->host) == 1 ||
            sscanf(url, "https://%255[^:]", p->host) == 1) &&
           text_copy(p->peer_url, sizeof p->peer_url, url) &&
           text_copy(p->client_url, sizeof p->client_url, o->advertise_client_urls.texts[0]) &&
           text_copy(p->zone, sizeof p->zone, o->zone) &&
           text_copy(d->token, sizeof d->token, o->initial_cluster_token) &&
           text_copy(d->backup.url, sizeof d->backup.url, o->backup_repositories.texts[0]) &&
           text_copy(d->witness.url, sizeof d->witness.url, o->witness);
}

static bool part_read(struct deployment *d, const char *name)
{
    struct part part = { .role = PART_CLIENT };
    struct options options;
    const struct files files = { .dir = path_join(d->dir, name) };
    const struct path path = path_join(files.dir.text, CONTEXT_NODE_FILE);
    if (name[0] == '.' || strcmp(name, DEPLOYMENT_OPERATOR) == 0 ||
        !text_copy(part.name, sizeof part.name, name))
        return true;
    if (!files_has(&files, CONTEXT_NODE_FILE))
        return !files_has(&files, CONTEXT_FILE) || part_insert(d, &part);
    bool ok = options_load(&options, path.text, d->error) &&
              (node_parse(d, &options, &part) ||
               error_set(d->error,
                         "%.300s must have the name of its directory, and one https URL for peers; "
                         "if it is a copy, move it elsewhere",
                         path.text));
    options_done(&options);
    return ok && part_insert(d, &part);
}

/* If all machines are being replaced, only the context still names the repository. */
static bool backup_recall(struct deployment *d)
{
    static struct context context; /* large */
    struct ctl_error why;
    if (d->token[0] != '\0' || access(deployment_file(d, CONTEXT_FILE).text, F_OK) != 0)
        return true;
    return context_read(path_join(d->dir, DEPLOYMENT_OPERATOR).text, &context, &why)
               ? text_copy(d->backup.url, sizeof d->backup.url, context.values[CONTEXT_REPOSITORY])
               : error_set(d->error, "%s", why.cause.message);
}

bool deployment_read(struct deployment *d)
{
    DIR *dir = opendir(d->dir);
    if (dir == NULL)
        return errno == ENOENT ||
               error_set(d->error, "cannot read %.300s: %s", d->dir, strerror(errno));
    bool ok = true;
    for (const struct dirent *entry; ok && (entry = readdir(dir)) != NULL;)
        ok = part_read(d, entry->d_name);
    closedir(dir);
    const struct path ca = deployment_file(d, "ca.crt");
    if (ok && d->part_count > 0 && access(ca.text, F_OK) != 0)
        return error_set(d->error,
                         "%.300s is missing: put the operator's directory back, because the "
                         "cluster would not trust a new CA",
                         ca.text);
    return ok && backup_recall(d);
}

/* ---- additions ---- */

/* Such a word is safe in a path, a URL, a list and a shell command. */
static bool is_word(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && strchr("-_.", *c) == NULL)
            return false;
    return isalnum((uint8_t)text[0]);
}

static bool spec_parse(struct part *p, const char *spec)
{
    char text[PART_URL_BYTES];
    char *rest = text;
    struct in6_addr address;
    if (!text_copy(text, sizeof text, spec) ||
        !text_copy(p->name, sizeof p->name, strsep(&rest, "=")) || !is_word(p->name))
        return false;
    if (p->role == PART_CLIENT)
        return rest == NULL;
    if (!text_copy(p->host, sizeof p->host, strsep(&rest, ",")))
        return false;
    if (rest != NULL && (strncmp(rest, "zone=", 5) != 0 || !is_word(rest + 5) ||
                         !text_copy(p->zone, sizeof p->zone, rest + 5)))
        return false;
    bool is_ipv6 = inet_pton(AF_INET6, p->host, &address) == 1;
    const char *open = is_ipv6 ? "[" : "";
    const char *close = is_ipv6 ? "]" : "";
    snprintf(p->client_url, sizeof p->client_url, "https://%s%s%s:2379", open, p->host, close);
    snprintf(p->peer_url, sizeof p->peer_url, "https://%s%s%s:2380", open, p->host, close);
    return is_ipv6 || is_word(p->host);
}

bool deployment_add(struct deployment *d, enum part_role role, const char *spec)
{
    struct part part = { .role = role, .is_new = true };
    if (!spec_parse(&part, spec))
        return error_set(d->error, "invalid value \"%.100s\": expected %s", spec,
                         role == PART_CLIENT ? "a user name of letters, digits and -_."
                                             : "NAME=HOST or NAME=HOST,zone=ZONE, without a scheme "
                                               "or port; repeat the flag for each machine");
    /* A certificate's name is also its user. */
    if (strcmp(part.name, "root") == 0 || strcmp(part.name, DEPLOYMENT_OPERATOR) == 0 ||
        strcmp(part.name, "all") == 0)
        return error_set(d->error, "the name \"%s\" is reserved; choose another", part.name);
    struct part *known = deployment_find(d, slice_of_text(part.name));
    if (known != NULL && (known->role != role || strcmp(known->host, part.host) != 0))
        return error_set(d->error,
                         "the name %s is in use, with another host or role: choose another, or "
                         "delete its directory if that machine is gone",
                         part.name);
    if (known != NULL)
        return part.zone[0] == '\0' || text_copy(known->zone, sizeof known->zone, part.zone);
    for (size_t i = 0; role != PART_CLIENT && i < d->part_count; i++)
        if (strcmp(d->parts[i].peer_url, part.peer_url) == 0)
            return error_set(d->error,
                             "%s and %s have the same host, but each needs a machine of its own; "
                             "to try a cluster on one, run `holdfast-demo --cluster` from the "
                             "release tarball",
                             d->parts[i].name, part.name);
    return part_insert(d, &part);
}
