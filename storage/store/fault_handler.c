#include "storage/store/fault_handler.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <link.h>
#include <lmdb.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/shortage.h"
#include "storage/disk/repair_marker.h"

enum { LOW_ADDRESSES = 1 << 20 }; /* a fault near NULL is our bug, whatever is on disk */

/* A slot is free when its size is 0. The size is written last and read first. */
struct map {
    _Atomic uintptr_t address;
    _Atomic size_t size;
    _Atomic int fd;
};

static struct map maps[STORE_FAULT_HANDLER_MAPS_MAX];
static _Thread_local int section_depth;
static _Thread_local sigjmp_buf *volatile escape; /* during store_fault_handler_try */

static struct store_fault_handler_options config;
static const int signals[] = { SIGSEGV, SIGBUS, SIGABRT };
enum { SIGNALS = sizeof signals / sizeof signals[0] };
static struct sigaction saved[SIGNALS];
static atomic_bool is_installed;
static atomic_flag is_terminating = ATOMIC_FLAG_INIT;

/* ---- maps ---- */

void store_fault_handler_add_map(int fd, const void *address, size_t size)
{
    for (size_t i = 0; i < STORE_FAULT_HANDLER_MAPS_MAX; i++) {
        uintptr_t free_slot = 0;
        if (!atomic_compare_exchange_strong(&maps[i].address, &free_slot, (uintptr_t)address))
            continue;
        atomic_store(&maps[i].fd, fd);
        atomic_store(&maps[i].size, size);
        return;
    }
}

void store_fault_handler_remove_map(const void *address)
{
    for (size_t i = 0; i < STORE_FAULT_HANDLER_MAPS_MAX; i++) {
        if (atomic_load(&maps[i].address) != (uintptr_t)address)
            continue;
        atomic_store(&maps[i].size, (size_t)0);
        atomic_store(&maps[i].address, (uintptr_t)0);
        return;
    }
}

static struct map *map_of(uintptr_t address)
{
    for (size_t i = 0; i < STORE_FAULT_HANDLER_MAPS_MAX; i++) {
        size_t size = atomic_load(&maps[i].size);
        uintptr_t start = atomic_load(&maps[i].address);
        if (size > 0 && address >= start && address - start < size)
            return &maps[i];
    }
    return NULL;
}

bool store_fault_handler_find_map(int fd, size_t size_min, const void **ret_address,
                                  size_t *ret_size)
{
    struct stat file;
    struct shortage shortage = { 0 };
    FILE *list;
    do
        list = fstat(fd, &file) == 0 ? fopen("/proc/self/maps", "re") : NULL;
    while (list == NULL && shortage_wait(&shortage, errno));
    bool found = false;
    char line[512];
    while (list != NULL && !found && fgets(line, sizeof line, list) != NULL) {
        uintptr_t start;
        uintptr_t end;
        unsigned long inode;
        if (sscanf(line, "%" SCNxPTR "-%" SCNxPTR " %*s %*s %*s %lu", &start, &end, &inode) != 3)
            continue;
        found = inode == file.st_ino && end - start >= size_min;
        if (found) {
            *ret_address = (const void *)start;
            *ret_size = end - start;
        }
    }
    if (list != NULL)
        IGNORE(fclose(list), "it was only read");
    return found;
}

void store_fault_handler_enter(void)
{
    section_depth++;
}

void store_fault_handler_leave(void)
{
    ASSERT(section_depth > 0);
    section_depth--;
}

bool store_fault_handler_try(void (*read)(void *owner), void *owner)
{
    sigjmp_buf here;
    ASSERT(escape == NULL && section_depth == 0);
    if (sigsetjmp(here, 1) != 0) {
        escape = NULL;
        return false;
    }
    escape = &here;
    read(owner);
    escape = NULL;
    return true;
}

/* ---- LMDB's code ---- */

static struct {
    uintptr_t start;
    uintptr_t end;
} library;

/* Finds the text segment of the shared object that contains LMDB. */
static int library_find(struct dl_phdr_info *info, size_t size, void *arg)
{
    (void)size;
    uintptr_t function = *(uintptr_t *)arg;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        const ElfW(Phdr) *header = &info->dlpi_phdr[i];
        uintptr_t start = info->dlpi_addr + header->p_vaddr;
        if (header->p_type != PT_LOAD || (header->p_flags & PF_X) == 0 || function < start ||
            function - start >= header->p_memsz)
            continue;
        library.start = start;
        library.end = start + header->p_memsz;
        return 1;
    }
    return 0;
}

/* The linker defines these if LMDB's code has a section of its own (tools/release/sysroot). */
extern const char lmdb_text_start[] __asm__("__start_lmdb_text") __attribute__((weak));
extern const char lmdb_text_end[] __asm__("__stop_lmdb_text") __attribute__((weak));

/* Records the address range of LMDB's code. If it is linked statically and has no section of its
 * own, it cannot be distinguished from ours, and the range is empty. */
static void library_locate(void)
{
    uintptr_t lmdb = (uintptr_t)mdb_env_create;
    uintptr_t own = (uintptr_t)library_locate;
    dl_iterate_phdr(library_find, &lmdb);
    if (own >= library.start && own < library.end) {
        library.start = (uintptr_t)lmdb_text_start;
        library.end = (uintptr_t)lmdb_text_end;
    }
}

static bool is_in_library(const ucontext_t *context)
{
#if defined(__x86_64__)
    uintptr_t at = (uintptr_t)context->uc_mcontext.gregs[REG_RIP];
#elif defined(__aarch64__)
    uintptr_t at = (uintptr_t)context->uc_mcontext.pc;
#else
    uintptr_t at = 0;
    (void)context;
#endif
    return at >= library.start && at < library.end;
}

/* ---- signal context: async-signal-safe calls only ---- */

/* A marker that cannot be read counts as a damaged one. */
static struct repair_marker marker_read(void)
{
    struct repair_marker marker = { .state = REPAIR_NONE };
    uint8_t bytes[REPAIR_MARKER_BYTES_MAX];
    int fd = openat(config.dir_fd, REPAIR_MARKER_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return marker;
    ssize_t size = fd < 0 ? 0 : read(fd, bytes, sizeof bytes);
    if (fd >= 0)
        close(fd);
    IGNORE(repair_marker_decode(slice_of(bytes, size > 0 ? (size_t)size : 0), &marker),
           "it is then QUARANTINE");
    return marker;
}

static bool marker_write(void)
{
    uint8_t bytes[REPAIR_MARKER_BYTES_MAX];
    struct repair_marker marker = repair_marker_on_damage(marker_read(), REPAIR_CAUSE_FAULT);
    size_t size = repair_marker_encode(bytes, &marker);
    int fd =
        openat(config.dir_fd, REPAIR_MARKER_TEMP, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    bool ok = write(fd, bytes, size) == (ssize_t)size && fsync(fd) == 0;
    close(fd);
    return ok &&
           renameat(config.dir_fd, REPAIR_MARKER_TEMP, config.dir_fd, REPAIR_MARKER_NAME) == 0 &&
           fsync(config.dir_fd) == 0;
}

static void signals_unblock(void)
{
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < SIGNALS; i++)
        sigaddset(&set, signals[i]);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

static _Noreturn void terminate(bool is_damage)
{
    if (escape != NULL)
        siglongjmp(*escape, 1);
    while (atomic_flag_test_and_set(&is_terminating))
        pause(); /* another thread is terminating the process */
    enum store_fault fault = STORE_FAULT_DISK;
    if (is_damage)
        fault = marker_write() ? STORE_FAULT_MARKED : STORE_FAULT_UNMARKED;
    signals_unblock();
    config.on_fault(fault);
    _exit(1); /* `on_fault` does not return */
}

/* A damaged page can make LMDB overrun its heap buffers, and malloc then aborts. So an abort
 * between store_fault_handler_enter and _leave counts as damage, unless it is our own ASSERT. */
static bool abort_is_damage(const siginfo_t *info)
{
    return section_depth > 0 && info->si_code == SI_TKILL && info->si_pid == getpid() &&
           !assert_is_failing();
}

/* SIGBUS is the only way for a mapping to report a read error. The page may also be in LMDB's lock
 * file, which holds mutexes, so libc can hit it too. Either way, the code cannot continue. The read
 * is not retried, because success would prove nothing about the page's contents. An address past
 * the end of the store's file is not a read error: a damaged page sent LMDB there. */
static bool fault_is_io_error(int number, const siginfo_t *info)
{
    bool is_page = info->si_code == BUS_ADRERR || info->si_code == BUS_MCEERR_AR;
    if (number != SIGBUS || !is_page)
        return false;
    uintptr_t address = (uintptr_t)info->si_addr;
    struct map *map = map_of(address);
    struct stat file;
    return !map || (fstat(atomic_load(&map->fd), &file) == 0 &&
                    address - atomic_load(&map->address) < (uintptr_t)file.st_size);
}

static bool fault_is_damage(const siginfo_t *info, const ucontext_t *context)
{
    uintptr_t address = (uintptr_t)info->si_addr;
    if (info->si_code <= 0)
        return false; /* sent by kill */
    /* For a non-canonical address, the kernel reports SI_KERNEL instead of the address. */
    bool is_non_null = address >= LOW_ADDRESSES || info->si_code == SI_KERNEL;
    return map_of(address) != NULL || is_in_library(context) || (section_depth > 0 && is_non_null);
}

static void on_fault(int number, siginfo_t *info, void *context)
{
    if (fault_is_io_error(number, info))
        terminate(false);
    if (number == SIGABRT ? abort_is_damage(info) : fault_is_damage(info, context))
        terminate(true);
    /* Restore the previous handler, which gets the signal when the instruction faults again. */
    for (size_t i = 0; i < SIGNALS; i++)
        if (signals[i] == number)
            sigaction(number, &saved[i], NULL);
    if (info->si_code <= 0)
        raise(number);
}

void store_fault_handler_on_assert(void)
{
    if (atomic_load(&is_installed))
        terminate(true);
}

/* ---- lifecycle ---- */

bool store_fault_handler_install(const struct store_fault_handler_options *options)
{
    ASSERT(!atomic_load(&is_installed));
    config = *options;
    library_locate();
    struct sigaction action = { .sa_sigaction = on_fault, .sa_flags = SA_SIGINFO };
    sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < SIGNALS; i++)
        if (sigaction(signals[i], &action, &saved[i]) != 0)
            return false; /* impossible for a valid signal */
    atomic_store(&is_installed, true);
    return true;
}

void store_fault_handler_uninstall(void)
{
    if (!atomic_exchange(&is_installed, false))
        return;
    for (size_t i = 0; i < SIGNALS; i++)
        IGNORE(sigaction(signals[i], &saved[i], NULL), "on failure, our handler stays installed");
}
