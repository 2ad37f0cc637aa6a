/* snapshot save: saves one member's state to a file. The file is renamed into place only after it
 * is complete, verified and synced. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file_system.h"
#include "base/number.h"
#include "client/stream.h"
#include "rpc/loop/plain_files.h"
#include "storage/snapshot/trailer.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/commands.h"

#include "maintenance.pb-c.h"

static const struct flag etcd_flag =
    FLAG("etcd", FLAG_BOOL, "true", "use etcd's format (the only one supported)");

enum {
    VERSION_BYTES_MAX = 64,
    IDLE_TIMEOUT_MS = 30000,
    RESUME_MS = 50000, /* a server keeps the file for one minute after a disconnect */
    RETRY_MS = 200,
    STEP_BYTES = 256 << 10,
};

struct save {
    const struct ctl *ctl;
    struct ctl_error *error;
    int fd;
    uint64_t bytes;
    uint64_t id;          /* of the file on the server; 0: the server cannot resume it */
    uint64_t progress_ms; /* when data last arrived */
    uint64_t deadline_ms; /* from --command-timeout, if given */
    char version[VERSION_BYTES_MAX];
    struct ctl_progress progress;
};

static bool save_fail(struct save *save, const char *what)
{
    return ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "could not %s snapshot: %s", what,
                    strerror(errno));
}

/* Starts writeback of each completed STEP_BYTES. The file is often on a member's disk, where one
 * large sync at the end would stall the journal. */
static void writeback_start(int fd, uint64_t bytes_before, size_t added)
{
    uint64_t from = bytes_before / STEP_BYTES * STEP_BYTES;
    uint64_t to = (bytes_before + added) / STEP_BYTES * STEP_BYTES;
    if (to > from)
        IGNORE(sync_file_range(fd, (off_t)from, (off_t)(to - from), SYNC_FILE_RANGE_WRITE),
               "the final fsync reports errors");
}

static bool blob_write(struct save *save, ProtobufCBinaryData blob)
{
    for (size_t at = 0; at < blob.len;) {
        ssize_t part = pwrite(save->fd, blob.data + at, blob.len - at, (off_t)(save->bytes + at));
        if (part < 0 && errno != EINTR)
            return save_fail(save, "write");
        at += part < 0 ? 0 : (size_t)part;
    }
    writeback_start(save->fd, save->bytes, blob.len);
    save->bytes += blob.len;
    return true;
}

/* Writes one chunk. Starts over if the server could not resume and is sending a new snapshot. */
static bool chunk_write(struct save *save, const Etcdserverpb__SnapshotResponse *chunk)
{
    if (chunk->snapshot_id != save->id) {
        if (save->bytes > 0 && ftruncate(save->fd, 0) != 0)
            return save_fail(save, "write");
        save->bytes = 0;
        save->id = chunk->snapshot_id;
    }
    if (save->id != 0 && chunk->blob.len > 0 && chunk->offset != save->bytes)
        return ctl_fail(save->error, CTL_EXIT_INTERRUPTED,
                        "the server sent a different offset than requested");
    if (chunk->version[0] != '\0')
        IGNORE(snprintf(save->version, sizeof save->version, "%s", chunk->version) < 0,
               "display only");
    save->progress_ms = clock_now_ms();
    if (!blob_write(save, chunk->blob))
        return false;
    if (chunk->blob.len > 0)
        ctl_progress_show(&save->progress, "saving", save->bytes,
                          save->bytes + chunk->remaining_bytes);
    return true;
}

enum received { RECEIVED_ALL, RECEIVED_PART, RECEIVED_FAILED };

/* Receives chunks. Returns RECEIVED_PART, with the reason in *ret_why, if the connection is
 * lost. */
static enum received stream_receive(struct save *save, struct client_stream *stream,
                                    struct client_error *ret_why)
{
    for (;;) {
        ProtobufCMessage *message = NULL;
        uint64_t until_ms = clock_now_ms() + IDLE_TIMEOUT_MS;
        until_ms = until_ms < save->deadline_ms ? until_ms : save->deadline_ms;
        enum client_stream_event event = client_stream_next(stream, until_ms, &message, ret_why);
        if (event == CLIENT_STREAM_ENDED)
            return ret_why->code == GRPC_OK ? RECEIVED_ALL : RECEIVED_PART;
        if (event == CLIENT_STREAM_TIMEOUT) {
            ret_why->code = GRPC_UNAVAILABLE;
            IGNORE(snprintf(ret_why->message, sizeof ret_why->message,
                            "the server stopped sending data") < 0,
                   "cannot truncate");
            return RECEIVED_PART;
        }
        bool ok = chunk_write(save, (const void *)message);
        protobuf_c_message_free_unpacked(message, NULL);
        if (!ok)
            return RECEIVED_FAILED;
    }
}

static enum received call_once(struct save *save, struct client *client,
                               struct client_error *ret_why)
{
    struct client_stream *stream = NULL;
    Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    request.is_resumable = true;
    request.resume_id = save->id;
    request.resume_offset = save->bytes;
    if (!client_stream_open(client, &client_maintenance_snapshot, &stream, ret_why))
        return RECEIVED_PART;
    IGNORE(client_stream_send(stream, &request.base, true), "reported when the stream ends");
    enum received received = stream_receive(save, stream, ret_why);
    client_stream_close(stream);
    return received;
}

/* Downloads the file, resuming after a lost connection for as long as the server may still have
 * it. */
static bool fetch(struct save *save, struct client *client)
{
    for (;;) {
        struct client_error why;
        enum received received = call_once(save, client, &why);
        if (received != RECEIVED_PART)
            return received == RECEIVED_ALL;
        uint64_t now_ms = clock_now_ms();
        if (now_ms >= save->deadline_ms)
            return ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "context deadline exceeded");
        bool is_lost = why.code == GRPC_UNAVAILABLE || why.code == GRPC_DEADLINE_EXCEEDED;
        if (save->id == 0 || !is_lost || now_ms - save->progress_ms > RESUME_MS) {
            ctl_error_of_call(&why, save->error);
            save->error->code = CTL_EXIT_INTERRUPTED;
            return false;
        }
        IGNORE(poll(NULL, 0, RETRY_MS) < 0, "a shorter pause is harmless");
    }
}

static void on_check(void *owner, uint64_t bytes)
{
    struct save *save = owner;
    ctl_progress_show(&save->progress, "checking", bytes, save->bytes);
}

/* Checks the hash of the file on disk, not of the received bytes. */
static bool hash_check(struct save *save)
{
    struct error error;
    enum trailer_verdict verdict =
        trailer_check(plain_files_io(), save->fd, save->bytes, on_check, save, &error);
    if (verdict == TRAILER_INTACT)
        return true;
    if (verdict == TRAILER_NO_HASH)
        return ctl_fail(save->error, CTL_EXIT_INTERRUPTED,
                        "sha256 checksum not found [bytes: %llu]", (unsigned long long)save->bytes);
    return ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "the received snapshot is damaged: %s",
                    error.message);
}

/* The quota applies to the compressed store, so a snapshot can be much larger. */
static void quota_warn(const struct save *save, struct client *client)
{
    CTL_ARENA(arena);
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    struct client_error ignored; /* the snapshot is good anyway */
    char size[NUMBER_SIZE_TEXT_BYTES], quota[NUMBER_SIZE_TEXT_BYTES];
    const Etcdserverpb__StatusResponse *status =
        client_ask(client, &client_maintenance_status, &request.base, &arena, &ignored);
    if (!status || status->dbsizequota <= 0 || save->bytes <= (uint64_t)status->dbsizequota)
        return;
    number_format_size(size, save->bytes);
    number_format_size(quota, (uint64_t)status->dbsizequota);
    fprintf(save->ctl->errors,
            "Warning: the snapshot is uncompressed, and at %s it exceeds the quota of %s. To "
            "restore it in etcd, raise --quota-backend-bytes there, or compact and save again. "
            "`holdfastctl du` shows where the space goes.\n",
            size, quota);
}

static bool save_to(struct save *save, const char *part, const char *path)
{
    const struct ctl *ctl = save->ctl;
    struct client *client = NULL;
    save->fd = open(part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (save->fd < 0)
        return ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "could not open %s (%s)", part,
                        strerror(errno));
    bool ok = ctl_client_open(ctl, ctl->args.endpoints, 1, &client, save->error) &&
              fetch(save, client) && hash_check(save);
    ctl_progress_end(&save->progress);
    if (ok && fsync(save->fd) != 0)
        ok = save_fail(save, "fsync");
    if (ok && rename(part, path) != 0)
        ok = ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "could not rename %s to %s (%s)", part,
                      path, strerror(errno));
    /* A drop box may be writable but not readable, and some file systems cannot sync directories.
     */
    if (ok && !file_system_sync_parent(path) && errno != EACCES && errno != EINVAL)
        ok = save_fail(save, "fsync the directory of the");
    close(save->fd);
    if (ok)
        quota_warn(save, client);
    client_close(client);
    if (!ok)
        IGNORE(unlink(part) != 0, "the earlier error is reported");
    return ok;
}

static bool save_run_checked(struct save *save, const char *path)
{
    char *part = NULL;
    if (asprintf(&part, "%s.part", path) < 0)
        return ctl_fail(save->error, CTL_EXIT_INTERRUPTED, "out of memory");
    bool ok = save_to(save, part, path);
    free(part);
    return ok;
}

static enum ctl_exit save_run(struct ctl *ctl)
{
    struct ctl_error error;
    bool has_timeout = ctl_flag_is_given(&ctl->args, &ctl_command_timeout_flag);
    uint64_t timeout_ms = ctl_flag_ms(&ctl->args, &ctl_command_timeout_flag);
    struct save save = {
        .ctl = ctl,
        .error = &error,
        .deadline_ms = has_timeout ? clock_now_ms() + timeout_ms : UINT64_MAX,
    };
    bool ok = ctl->args.argument_count == 1 ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS, "snapshot save expects one argument <filename>");
    ok = ok && (ctl->args.endpoint_count == 1 ||
                ctl_fail(&error, CTL_EXIT_INTERRUPTED,
                         "snapshot must be requested to one selected node, not multiple"));
    ctl_progress_init(&save.progress);
    if (!ok || !save_run_checked(&save, ctl_argument(ctl, 0)))
        return ctl_report(ctl, &error);
    fprintf(ctl->out, "Snapshot saved at %s\n", ctl_argument(ctl, 0));
    if (save.version[0] != '\0')
        fprintf(ctl->out, "Server version %s\n", save.version);
    output_text(ctl->result, "file", ctl_argument(ctl, 0));
    output_uint(ctl->result, "size_bytes", save.bytes);
    output_text(ctl->result, "server_version", save.version);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_snapshot_save_command = {
    .name = "snapshot save",
    .arguments = "<file>",
    .summary = "Saves a snapshot of the single member in --endpoints",
    .details =
        "The snapshot contains everything that the member has applied, and needs no quorum.\n"
        "The download resumes after a lost connection.",
    .examples = "holdfastctl snapshot save backup.db --endpoints n1:2379",
    .is_etcd = true,
    .run = save_run,
};

const struct ctl_command ctl_snapshot_export_command = {
    .name = "snapshot export",
    .arguments = "--etcd <file>",
    .summary = "Saves a snapshot that etcd can restore",
    .details =
        "Equivalent to `snapshot save`, which also writes etcd's format. To restore in etcd:\n"
        "    etcdutl snapshot restore <file> --data-dir <directory>",
    .examples = "holdfastctl snapshot export --etcd etcd.db",
    .is_action = true,
    .run = save_run,
    .flags = CTL_COMMAND_FLAGS(&etcd_flag),
};
