#include "server/daemon/join.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/backup/restore/directory.h"
#include "server/daemon/tls_setup.h"
#include "storage/disk/identity.h"

enum { TIMEOUT_MS = 5000, RETRY_MS = 200, SPARE_MS = 1000, LOG_EVERY = 50 };

static const char spare_marker_name[] = "spare";

bool join_has_data(struct io *io, const char *data_dir)
{
    static struct identity identity; /* 64 KiB */
    int fd = io->ops->dir_open(io, AT_FDCWD, data_dir, 0);
    if (fd < 0)
        return false;
    enum identity_err err = identity_load(io, fd, &identity);
    io->ops->file_close(io, fd);
    return err != IDENTITY_E_ABSENT;
}

static bool path_in(const char *data_dir, const char *name, char path[PATH_MAX])
{
    int size = snprintf(path, PATH_MAX, "%s/%s", data_dir, name);
    return size > 0 && size < PATH_MAX;
}

static bool has_file(const char *data_dir, const char *name)
{
    char path[PATH_MAX];
    return path_in(data_dir, name, path) && access(path, F_OK) == 0;
}

bool join_mark_spare(const char *data_dir)
{
    char path[PATH_MAX];
    if (mkdir(data_dir, 0700) != 0 || !path_in(data_dir, spare_marker_name, path))
        return false;
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0;
}

static bool is_spare(const struct options *flags)
{
    return flags->spare.count > 0 &&
           (flags->join.count == 0 || has_file(flags->data_dir, spare_marker_name));
}

static const struct options_urls *endpoints_of(const struct options *flags)
{
    return is_spare(flags) ? &flags->spare : &flags->join;
}

/* Builds the query from the flags. Its strings point into join->cluster. */
static enum exit_code read_flags(struct join *join, const struct options *flags,
                                 struct error *error)
{
    char own[4096];
    struct error cause = { 0 };
    const char *text = flags->initial_cluster;
    if (endpoints_of(flags)->count > 0) { /* no member list: only this member is known */
        struct buffer list = buffer_text(own, sizeof own);
        const char *url = flags->initial_advertise_peer_urls;
        while (*url != '\0') {
            size_t size = strcspn(url, ",");
            buffer_add_format(&list, "%s%s=%.*s", list.size > 0 ? "," : "", flags->name, (int)size,
                              url);
            url += size + (url[size] == ',');
        }
        if (list.has_overflowed) {
            error_set(error, "--initial-advertise-peer-urls is too long");
            return EXIT_CODE_USAGE;
        }
        text = own;
    }
    enum membership_err err = membership_parse_initial(&join->cluster, text, "", &cause);
    const struct membership_member *self = membership_by_name(&join->cluster, flags->name);
    if (err != MEMBERSHIP_OK || !self) {
        error_set(error, "--initial-cluster: %s",
                  error_is_set(&cause) ? cause.message : "this member is not listed");
        return EXIT_CODE_USAGE;
    }
    join->query = (struct peer_join_query){
        .name = self->name,
        .zone = flags->zone,
        .kind = is_spare(flags)         ? PEER_JOIN_SPARE
                : flags->join.count > 0 ? PEER_JOIN_ADD
                                        : PEER_JOIN_EXISTING,
    };
    for (; join->query.peer_url_count < self->peer.count; join->query.peer_url_count++)
        join->query.peer_urls[join->query.peer_url_count] =
            self->peer.urls[join->query.peer_url_count];
    return EXIT_CODE_OK;
}

/* Returns the URL to contact in this round, cycling through the other members. */
static const char *next_url(const struct join *join, const struct options *flags, uint32_t round)
{
    const struct membership *m = &join->cluster;
    const struct options_urls *given = endpoints_of(flags);
    if (given->count > 0)
        return given->texts[round % given->count];
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[(round + i) % m->member_count];
        if (strcmp(member->name, flags->name) != 0)
            return member->peer.urls[round / m->member_count % member->peer.count];
    }
    return NULL;
}

static enum exit_code join_retry(struct join *join, const struct options *flags, struct tls *tls,
                                 bool (*backoff)(void *owner, uint32_t ms), void *owner,
                                 bool *ret_gave_up, struct error *error)
{
    bool as_spare = join->query.kind == PEER_JOIN_SPARE;
    for (uint32_t round = 0;; round++) {
        const char *url = next_url(join, flags, round);
        struct peer_join_response response = { .member_id = 0 };
        struct error cause = { "not yet" };
        if (!url) {
            error_set(error, "cannot join the cluster: --initial-cluster lists no other member");
            return EXIT_CODE_USAGE;
        }
        tls_refresh(tls); /* a spare may wait for months */
        bool has_response =
            peer_join_request(url, tls_filter(tls), &join->query, TIMEOUT_MS, &response, &cause);
        if (has_response && response.refusal[0] != '\0') {
            error_set(error, "cannot join the cluster: %s", response.refusal);
            return EXIT_CODE_USAGE;
        }
        if (has_response && response.member_id != 0) {
            join->as = (struct daemon_join){ response.cluster_id, response.member_id,
                                             join->query.peer_urls, join->query.peer_url_count,
                                             response.history.id };
            return EXIT_CODE_OK;
        }
        if (round % LOG_EVERY == 0)
            LOG_INFOF(as_spare ? "waiting as a spare member" : "requesting to join the cluster",
                      log_text("url", url), log_text("answer", cause.message));
        if (!backoff(owner, as_spare ? SPARE_MS : RETRY_MS)) {
            *ret_gave_up = true;
            return EXIT_CODE_OK;
        }
    }
}

enum exit_code join_cluster(struct join *join, struct io *io, const struct options *flags,
                            bool (*backoff)(void *owner, uint32_t ms), void *owner,
                            bool *ret_gave_up, struct error *error)
{
    *join = (struct join){ 0 };
    membership_init(&join->cluster);
    bool must_join =
        endpoints_of(flags)->count > 0 || strcmp(flags->initial_cluster_state, "existing") == 0;
    if (must_join)
        directory_clear_if_unused(io, flags->data_dir);
    if (join_has_data(io, flags->data_dir))
        return EXIT_CODE_OK;
    if (has_file(flags->data_dir, "member/snap/db")) {
        error_set(error,
                  "the data directory %.200s contains etcd data; convert it with `holdfastctl "
                  "snapshot restore DIRECTORY --data-dir NEW`, or choose another --data-dir",
                  flags->data_dir);
        return EXIT_CODE_FOREIGN_DATA;
    }
    if (!must_join)
        return EXIT_CODE_OK;
    struct tls_setup tls_setup = { 0 };
    enum exit_code code = read_flags(join, flags, error);
    if (code == EXIT_CODE_OK)
        code = tls_setup_open_dialling(&tls_setup, flags, error);
    if (code == EXIT_CODE_OK)
        code = join_retry(join, flags, tls_setup.members, backoff, owner, ret_gave_up, error);
    tls_setup_close(&tls_setup);
    return code;
}

void join_done(struct join *join)
{
    membership_done(&join->cluster);
}
