#include "tools/ctl/etcd/store_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "backup/restore/wait.h"
#include "rpc/loop/loop.h"
#include "state/keyspace/lease_rows.h"
#include "storage/convert/convert.h"
#include "storage/snapshot/export.h"
#include "storage/store/copy.h"

#define HINT_SAVE "use `snapshot save`, or copy the file while the member is stopped"
#define TORN      "is damaged, or was torn by a write while it was being copied; " HINT_SAVE

/* ---- crashes in LMDB ---- */

static void on_fault(int signal_number)
{
    static const char text[] = "Error: the database file " TORN "\n";
    (void)signal_number;
    IGNORE(write(STDERR_FILENO, text, sizeof text - 1) < 0, "there is nowhere else to report it");
    _exit(CTL_EXIT_ERROR);
}

static void faults_handle(void (*handler)(int))
{
    static const int numbers[] = { SIGBUS, SIGSEGV, SIGABRT, SIGFPE };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        IGNORE(signal(numbers[i], handler) == SIG_ERR, "the number is valid");
}

/* ---- the export ---- */

static const char *temporary_dir(void)
{
    const char *dir = getenv("TMPDIR");
    return dir && dir[0] != '\0' ? dir : "/tmp";
}

/* A container may have no writable directory for it. */
static FILE *temporary_open(void)
{
    int fd = open(temporary_dir(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0)
        fd = memfd_create("snapshot", MFD_CLOEXEC);
    return fd < 0 ? NULL : fdopen(fd, "w");
}

static void on_read(struct snapshot_export_read *read)
{
    wait_end(read->owner);
}

/* Stops early if `out` has an error. */
static enum snapshot_err chunks_write(struct loop *loop, struct store *store, FILE *out)
{
    struct snapshot_export *export = NULL;
    enum snapshot_err err = snapshot_export_open(&export, store, keyspace_etcd_tables, UINT64_MAX);
    for (bool last = false; err == SNAPSHOT_OK && !last && !ferror(out);) {
        struct wait wait = { .loop = loop };
        struct snapshot_export_read read = { .done = on_read, .owner = &wait };
        snapshot_export_read(export, &read);
        if (!wait_for(&wait))
            return SNAPSHOT_E_IO;
        err = read.err;
        last = read.last;
        if (err == SNAPSHOT_OK && read.bytes.size > 0)
            fwrite(read.bytes.data, 1, read.bytes.size, out);
    }
    snapshot_export_close(export);
    return err;
}

static bool store_export(struct loop *loop, struct store *store, const char *path, int *ret_fd,
                         struct ctl_error *ret_error)
{
    if (store_published(store)->applied.index == 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s has no data: its member was blank, or had all writes in its "
                        "journal; " HINT_SAVE,
                        path);
    FILE *out = temporary_open();
    enum snapshot_err err = out ? chunks_write(loop, store, out) : SNAPSHOT_OK;
    int fd = err == SNAPSHOT_OK && out && fflush(out) == 0 && !ferror(out) ? dup(fileno(out)) : -1;
    if (fd >= 0)
        *ret_fd = fd;
    else if (err == SNAPSHOT_E_CORRUPT)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "%s " TORN, path);
    else if (err != SNAPSHOT_OK)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read %s: %s", path, snapshot_strerror(err));
    else
        ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot write a temporary file in $TMPDIR: %s",
                 strerror(errno));
    if (out)
        fclose(out);
    return fd >= 0;
}

/* Opens a temporary conversion of a file that has the previous format. */
static enum store_err converted_open(struct store **ret_store, struct io *io, const char *path,
                                     bool *ret_is_encrypted)
{
    const char *dir = access(temporary_dir(), W_OK) == 0 ? temporary_dir() : "/dev/shm";
    char name[32];
    int fd;
    enum store_err err = store_convert_copy(io, path, dir, &fd, ret_is_encrypted);
    if (err != STORE_OK)
        return err;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    err = store_copy_open(ret_store, io, name, ret_is_encrypted);
    close(fd);
    return err;
}

static bool file_export(struct loop *loop, const char *path, int *ret_fd,
                        struct ctl_error *ret_error)
{
    struct store *store;
    bool is_encrypted;
    enum store_err err = store_copy_open(&store, loop_io(loop), path, &is_encrypted);
    if (err == STORE_E_OLDER) {
        err = converted_open(&store, loop_io(loop), path, &is_encrypted);
        if (err == STORE_E_IO || err == STORE_E_NOSPACE)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "cannot convert %s from the previous format in $TMPDIR: %s", path,
                            store_strerror(err));
    }
    if (is_encrypted)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s is encrypted, and does not contain its keys; use `snapshot save`, or "
                        "copy the whole directory of a stopped member",
                        path);
    if (err == STORE_E_CORRUPT)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s " TORN, path);
    if (err != STORE_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read %s: %s", path, store_strerror(err));
    bool ok = store_export(loop, store, path, ret_fd, ret_error);
    store_close(store);
    return ok;
}

bool ctl_store_copy_export(const char *path, int *ret_fd, struct ctl_error *ret_error)
{
    struct loop *loop;
    struct error detail = { 0 };
    const struct loop_options options = loop_options_offline(1);
    if (loop_open(&loop, &options, &detail) != LOOP_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot create an event loop: %s",
                        detail.message);
    faults_handle(on_fault);
    bool ok = file_export(loop, path, ret_fd, ret_error);
    faults_handle(SIG_DFL);
    loop_close(loop);
    return ok;
}
