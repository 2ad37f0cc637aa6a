/* fault_handler.h: turns a fault in LMDB into a durable repair marker instead of just a core dump.
 *
 * LMDB reads through a memory map and has no page checksums, so a damaged page can send it to any
 * address. An unreadable sector causes SIGBUS at an address inside the file; that is an I/O error
 * rather than damage, and nothing is marked. While the handler is installed, these count as damage:
 *   - any other SIGSEGV or SIGBUS in the map of an open store, in LMDB's shared object, or in a
 *     store_fault_handler_enter section, except near address 0;
 *   - an abort in such a section other than our own ASSERT, which indicates a corrupted heap;
 *   - a failed assertion in LMDB.
 * The handler durably updates the repair marker (repair_marker_on_damage) through the directory's
 * descriptor and calls `on_fault`, which restarts or exits the process. Other signals go to the
 * previous handler.
 *
 * Lifetime: install .. uninstall, once per process. store_open and store_close register maps
 *           whether or not the handler is installed.
 * Thread:   install and uninstall on the main thread; enter and leave on any, and they nest. The
 *           handler is async-signal-safe. If several threads fault at once, the first acts and the
 *           others wait for the process to exit.
 * Bounds:   STORE_FAULT_HANDLER_MAPS_MAX maps; faults in further maps are not recognized by
 *           address. */
#ifndef STORAGE_STORE_FAULT_HANDLER_H
#define STORAGE_STORE_FAULT_HANDLER_H

#include "base/assert.h"

#include <stdbool.h>
#include <stddef.h>

enum { STORE_FAULT_HANDLER_MAPS_MAX = 16 };

enum store_fault {
    STORE_FAULT_MARKED,   /* damage, and the marker is durable */
    STORE_FAULT_UNMARKED, /* damage, but the marker could not be written */
    STORE_FAULT_DISK,     /* a read error; nothing was changed */
};

struct store_fault_handler_options {
    int dir_fd; /* the data directory: a real descriptor that outlives the handler */
    /* Must be async-signal-safe and must not return: execve or _exit. The signals are unblocked
     * first, so that an executed program does not inherit them blocked. */
    void (*on_fault)(enum store_fault fault);
};

/* Returns false if the signal handlers cannot be installed. */
bool store_fault_handler_install(const struct store_fault_handler_options *options) MUST_USE;
void store_fault_handler_uninstall(void);

/* Bracket code that corrupt pages could lead outside the map. That means writes, which work on
 * copies of pages. Reads stay within the map, which is far larger than any length that a row can
 * claim. */
void store_fault_handler_enter(void);
void store_fault_handler_leave(void);

/* Calls `read`, which must only read the store and hold no lock. If it meets damage or an
 * unreadable page, it is abandoned and this returns false, instead of ending the process. What it
 * had allocated is leaked, so the caller must not keep retrying. Does not nest. */
bool store_fault_handler_try(void (*read)(void *owner), void *owner) MUST_USE;

/* For storage/store/store.c. LMDB does not expose the address of its map, so this searches
 * /proc/self/maps for a mapping of the file of at least size_min bytes. Returns false if there is
 * none, or if the list cannot be read. */
bool store_fault_handler_find_map(int fd, size_t size_min, const void **ret_address,
                                  size_t *ret_size);
void store_fault_handler_add_map(int fd, const void *address, size_t size); /* fd: the open file */
void store_fault_handler_remove_map(const void *address);
void store_fault_handler_on_assert(void); /* LMDB's assert hook; returns if not installed */

#endif
