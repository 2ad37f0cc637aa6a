/* fault_handler.h: a fault inside LMDB's map leaves a durable mark instead of just a core dump.
 *
 * LMDB reads its file through a map and has no page checksums, so a damaged page can send it
 * anywhere. A sector that cannot be read causes SIGBUS at an address inside the file: that is a
 * disk error and not damage, so nothing is marked. While the guard is installed, the following
 * count as damage of the store:
 * - any other SIGSEGV or SIGBUS at an address in the map of an open store, or caused by an
 *   instruction of LMDB's shared object, or in a store_fault_handler_enter section at any but the
 * lowest addresses;
 * - an abort in such a section that is not an ASSERT of ours (an allocator whose memory was
 *   corrupted);
 * - a failed assertion of LMDB's.
 * The handler durably writes the mark STORE_LOST (repair_mark.h) through the directory's descriptor
 * and calls `then`, which restarts or ends the process. Any other signal goes to its previous
 * handler.
 *
 * Lifetime: install .. uninstall; a process has one guard. Maps come and go with store_open and
 *           store_close, whether the guard is installed or not.
 * Thread:   install and uninstall: the main one. enter and leave: any, nested to any depth. The
 *           handler is async-signal-safe. When several threads fault together, the first one acts
 *           and the others wait for the end of the process.
 * Bounds:   STORE_FAULT_HANDLER_MAPS_MAX maps; further maps are not guarded by address. */
#ifndef STORAGE_STORE_FAULT_HANDLER_H
#define STORAGE_STORE_FAULT_HANDLER_H

#include "base/assert.h"

#include <stdbool.h>
#include <stddef.h>

enum { STORE_FAULT_HANDLER_MAPS_MAX = 16 };

enum store_fault {
    STORE_FAULT_MARKED,   /* damage, and the mark is durable */
    STORE_FAULT_UNMARKED, /* damage, and the mark cannot be written */
    STORE_FAULT_DISK,     /* the disk failed to read; nothing was changed */
};

struct store_fault_handler_options {
    int dir_fd; /* the data directory: a real descriptor, which outlives the guard */
    /* Must not return, and must be async-signal-safe: execve or _exit. The signals are unblocked
     * before the call, so that a program that is executed does not inherit blocked ones. */
    void (*then)(enum store_fault fault);
};

/* False: the handlers cannot be installed. */
bool store_fault_handler_install(const struct store_fault_handler_options *options) MUST_USE;
void store_fault_handler_uninstall(void);

/* Enclose code that may follow contents of LMDB's pages out of the map: that is writing, which
 * works on copies of pages. Reading stays in the map, which is far longer than any length that a
 * row can claim. */
void store_fault_handler_enter(void);
void store_fault_handler_leave(void);

/* For storage/store/store.c. LMDB does not say where its map is, but the process's list of maps
 * does. Finds a map of this file that is at least size_min long. False: there is none, or the list
 * cannot be read. */
bool store_fault_handler_find_map(int fd, size_t size_min, const void **ret_address,
                                  size_t *ret_size);
void store_fault_handler_add_map(int fd, const void *address,
                                 size_t size); /* fd: of the file, open */
void store_fault_handler_remove_map(const void *address);
void store_fault_handler_on_assert(void); /* of LMDB's; returns when no guard is installed */

#endif
