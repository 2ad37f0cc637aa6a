#include "server/backup/restore/etcd_log.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "etcd_log.pb-c.h"

enum {
    PATH_BYTES_MAX = 4096,
    LENGTH_BYTES = 8,
    RECORD_BYTES_MAX = 256 << 20,
    RECORD_ENTRY = 2,
    RECORD_HARD_STATE = 3,
};

struct log {
    struct io *io;
    uint64_t applied_index;
    uint64_t commit;
    struct buffer is_write; /* a byte for each entry after applied_index */
    struct buffer record;
};

/* ---- records ---- */

static bool request_writes(ProtobufCBinaryData data)
{
    Etcdlogpb__Request *request = etcdlogpb__request__unpack(NULL, data.len, data.data);
    bool writes = request != NULL &&
                  (request->put.len > 0 || request->delete_range.len > 0 || request->txn.len > 0);
    if (request != NULL)
        etcdlogpb__request__free_unpacked(request, NULL);
    return writes;
}

/* An entry replaces the entry at its index and all later ones. */
static bool entry_add(struct log *log, const Etcdlogpb__Entry *entry)
{
    if (entry->index <= log->applied_index)
        return true;
    uint64_t at = entry->index - log->applied_index - 1;
    if (at > log->is_write.size)
        return false;
    buffer_truncate(&log->is_write, (size_t)at);
    return buffer_add_byte(&log->is_write, entry->type == 0 && request_writes(entry->data));
}

static bool record_parse(struct log *log)
{
    Etcdlogpb__Record *record = etcdlogpb__record__unpack(NULL, log->record.size, log->record.data);
    bool ok = record != NULL;
    if (ok && record->type == RECORD_ENTRY) {
        Etcdlogpb__Entry *entry =
            etcdlogpb__entry__unpack(NULL, record->data.len, record->data.data);
        ok = entry != NULL && entry_add(log, entry);
        if (entry != NULL)
            etcdlogpb__entry__free_unpacked(entry, NULL);
    } else if (ok && record->type == RECORD_HARD_STATE) {
        Etcdlogpb__HardState *hard =
            etcdlogpb__hard_state__unpack(NULL, record->data.len, record->data.data);
        ok = hard != NULL;
        if (ok)
            log->commit = hard->commit;
        if (hard != NULL)
            etcdlogpb__hard_state__free_unpacked(hard, NULL);
    }
    if (record != NULL)
        etcdlogpb__record__free_unpacked(record, NULL);
    return ok;
}

/* ---- files ---- */

static bool read_whole(const struct log *log, int fd, uint64_t offset, void *to, size_t size)
{
    int64_t got = log->io->ops->file_read(log->io, fd, to, size, offset);
    return got >= 0 && (uint64_t)got == size;
}

/* Reads the file to its end, or to the first bytes that are not a record. */
static void file_scan(struct log *log, int fd)
{
    uint64_t offset = 0;
    for (;;) {
        uint8_t length[LENGTH_BYTES];
        if (!read_whole(log, fd, offset, length, sizeof length))
            return;
        uint64_t size = get_le64(length) & (UINT64_MAX >> 8);
        unsigned padding = length[LENGTH_BYTES - 1] & 7u;
        buffer_truncate(&log->record, 0);
        uint8_t *to = size > 0 ? buffer_extend(&log->record, (size_t)size) : NULL;
        if (!to || !read_whole(log, fd, offset + LENGTH_BYTES, to, (size_t)size) ||
            !record_parse(log))
            return;
        offset += LENGTH_BYTES + size + padding;
    }
}

static int is_log_file(const struct dirent *entry)
{
    const char *dot = strrchr(entry->d_name, '.');
    return dot != NULL && strcmp(dot, ".wal") == 0;
}

uint64_t etcd_log_missing(struct io *io, const char *data_dir, uint64_t applied_index)
{
    char path[PATH_BYTES_MAX];
    int size = snprintf(path, sizeof path, "%s/member/wal", data_dir);
    if (size < 0 || (size_t)size >= sizeof path)
        return 0;
    struct log log = { .io = io,
                       .applied_index = applied_index,
                       .is_write = buffer_growable(ETCD_LOG_ENTRIES_MAX),
                       .record = buffer_growable(RECORD_BYTES_MAX) };
    int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct dirent **names = NULL;
    int count = dir_fd < 0 ? 0 : scandir(path, &names, is_log_file, alphasort);
    for (int i = 0; i < count; i++) {
        int fd = openat(dir_fd, names[i]->d_name, O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
            file_scan(&log, fd);
            close(fd);
        }
        free(names[i]);
    }
    free(names);
    if (dir_fd >= 0)
        close(dir_fd);
    uint64_t missing = 0;
    for (size_t i = 0; i < log.is_write.size && applied_index + 1 + i <= log.commit; i++)
        missing += log.is_write.data[i];
    buffer_done(&log.is_write);
    buffer_done(&log.record);
    return missing;
}
