/* snapshot status and hashkv: print what a snapshot file contains. Holdfast's snapshots have etcd's
 * file format, so these commands work for both. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "rpc/loop/plain_files.h"
#include "storage/disk/layout.h"
#include "storage/snapshot/etcd_status.h"
#include "tools/ctl/cli/rows.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/store_copy.h"

static const struct flag rev_flag =
    FLAG("rev", FLAG_INT, "0", "maximum revision to hash; 0 means the latest");

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* ---- printers; etcdutl prints all fields, including zeros ---- */

static struct ctl_rows status_rows(const struct etcd_status *status)
{
    static const char *const headings[] = { "HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE",
                                            "VERSION" };
    struct ctl_rows rows = ctl_rows_make(headings, COUNT(headings), 1);
    char size[NUMBER_SIZE_TEXT_BYTES];
    number_format_size(size, status->size_bytes);
    ctl_rows_set(&rows, 0, 0, "%" PRIx32, status->hash);
    ctl_rows_set(&rows, 0, 1, "%" PRId64, status->revision);
    ctl_rows_set(&rows, 0, 2, "%" PRIu64, status->key_count);
    ctl_rows_set(&rows, 0, 3, "%s", size);
    ctl_rows_set(&rows, 0, 4, "%s", status->version);
    return rows;
}

static void status_simple(const struct ctl *ctl, const void *result)
{
    ctl_rows_print_simple(ctl->out, status_rows(result));
}

static void status_table(const struct ctl *ctl, const void *result)
{
    ctl_rows_print_table(ctl->out, status_rows(result));
}

static void status_json(const struct ctl *ctl, const void *result)
{
    const struct etcd_status *s = result;
    fprintf(ctl->out,
            "{\"hash\":%" PRIu32 ",\"revision\":%" PRId64 ",\"totalKey\":%" PRIu64
            ",\"totalSize\":%" PRIu64 ",\"version\":\"%s\"}\n",
            s->hash, s->revision, s->key_count, s->size_bytes, s->version);
}

static void status_fields(const struct ctl *ctl, const void *result)
{
    const struct etcd_status *s = result;
    ctl_field_u64(ctl, "Hash", s->hash);
    ctl_field_i64(ctl, "Revision", s->revision);
    ctl_field_u64(ctl, "Keys", s->key_count);
    ctl_field_u64(ctl, "Size", s->size_bytes);
    fprintf(ctl->out, "\"Version\" : %s\n", s->version);
}

static const struct ctl_printer status_printer = { {
    [CTL_SIMPLE] = status_simple,
    [CTL_JSON] = status_json,
    [CTL_FIELDS] = status_fields,
    [CTL_TABLE] = status_table,
} };

static struct ctl_rows hash_rows(const struct etcd_hash_kv *hash)
{
    static const char *const headings[] = { "HASH", "HASH REVISION", "COMPACT REVISION" };
    struct ctl_rows rows = ctl_rows_make(headings, COUNT(headings), 1);
    ctl_rows_set(&rows, 0, 0, "%" PRIu32, hash->hash);
    ctl_rows_set(&rows, 0, 1, "%" PRId64, hash->revision);
    ctl_rows_set(&rows, 0, 2, "%" PRId64, hash->compact_revision);
    return rows;
}

static void hash_simple(const struct ctl *ctl, const void *result)
{
    ctl_rows_print_simple(ctl->out, hash_rows(result));
}

static void hash_table(const struct ctl *ctl, const void *result)
{
    ctl_rows_print_table(ctl->out, hash_rows(result));
}

static void hash_json(const struct ctl *ctl, const void *result)
{
    const struct etcd_hash_kv *h = result;
    fprintf(ctl->out,
            "{\"hash\":%" PRIu32 ",\"hashRevision\":%" PRId64 ",\"compactRevision\":%" PRId64 "}\n",
            h->hash, h->revision, h->compact_revision);
}

static void hash_fields(const struct ctl *ctl, const void *result)
{
    const struct etcd_hash_kv *h = result;
    ctl_field_u64(ctl, "Hash", h->hash);
    ctl_field_i64(ctl, "Hash revision", h->revision);
    ctl_field_i64(ctl, "Compact revision", h->compact_revision);
}

static const struct ctl_printer hash_printer = { {
    [CTL_SIMPLE] = hash_simple,
    [CTL_JSON] = hash_json,
    [CTL_FIELDS] = hash_fields,
    [CTL_TABLE] = hash_table,
} };

/* ---- files ---- */

static bool file_fail(const struct ctl *ctl, const struct etcd_file *file, enum bolt_err err,
                      struct ctl_error *ret_error)
{
    const char *why = file->bolt.error.message;
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s: %s%s%s", ctl_argument(ctl, 0),
                    bolt_strerror(err), why[0] ? ": " : "", why);
}

static bool snapshot_open(const char *path, int *ret_fd, struct ctl_error *ret_error)
{
    if (layout_is_store_file(path))
        return ctl_store_copy_export(path, ret_fd, ret_error);
    *ret_fd = open(path, O_RDONLY | O_CLOEXEC);
    return *ret_fd >= 0 ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot open %s: %s", path, strerror(errno));
}

/* Opens the file named by the only argument. The caller closes *ret_fd. */
static bool file_open(const struct ctl *ctl, const struct ctl_printer *printer,
                      struct etcd_file *file, int *ret_fd, struct ctl_error *ret_error)
{
    if (ctl->args.argument_count != 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s requires exactly one argument",
                        ctl->args.command->name);
    if (!ctl_printer_check(ctl, printer, ret_error))
        return false;
    int fd;
    if (!snapshot_open(ctl_argument(ctl, 0), &fd, ret_error))
        return false;
    enum bolt_err err = etcd_file_open(file, plain_files_io(), fd);
    if (err == BOLT_OK) {
        *ret_fd = fd;
        return true;
    }
    close(fd);
    return file_fail(ctl, file, err, ret_error);
}

static enum ctl_exit status_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct etcd_file file;
    struct etcd_status status;
    int fd;
    if (!file_open(ctl, &status_printer, &file, &fd, &error))
        return ctl_report(ctl, &error);
    enum bolt_err err = etcd_status_read(&file, &status);
    close(fd);
    if (err != BOLT_OK) {
        file_fail(ctl, &file, err, &error);
        return ctl_report(ctl, &error);
    }
    ctl_show(ctl, &status_printer, &status);
    return CTL_EXIT_SUCCESS;
}

static enum ctl_exit hash_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct etcd_file file;
    struct etcd_hash_kv hash;
    int fd;
    if (!file_open(ctl, &hash_printer, &file, &fd, &error))
        return ctl_report(ctl, &error);
    enum bolt_err err = etcd_hash_kv_read(&file, ctl_flag_int(&ctl->args, &rev_flag), &hash);
    close(fd);
    if (err != BOLT_OK) {
        file_fail(ctl, &file, err, &error);
        return ctl_report(ctl, &error);
    }
    ctl_show(ctl, &hash_printer, &hash);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_snapshot_status_command = {
    .name = "snapshot status",
    .arguments = "<file>",
    .summary = "Prints the revision, key count and size of a snapshot file",
    .details = "The columns are: hash, revision, total keys, total size, version. <file> is a\n"
               "Holdfast or etcd snapshot, or a copy of member/snap/db.",
    .is_etcd = true,
    .run = status_run,
};

const struct ctl_command ctl_hashkv_command = {
    .name = "hashkv",
    .arguments = "<file>",
    .summary = "Prints the KV history hash of a given file",
    .details = "Uses etcd's hash, so snapshots with the same history have the same hash.",
    .is_etcd = true,
    .run = hash_run,
    .flags = CTL_COMMAND_FLAGS(&rev_flag),
};
