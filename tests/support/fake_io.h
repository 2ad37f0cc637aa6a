/* fake_io.h: a single-threaded struct io with in-memory files and virtual time.
 *
 * The test drives everything. Each step completes one asynchronous write or sync, or runs one job;
 * the seed chooses which. Time passes only when the test advances it. Network calls return -ENOSYS.
 *
 * After a crash, the disk retains what fake_disk.h describes and the io is dead: operations in
 * flight complete with -EIO and every new call fails, so that the objects under test can be closed.
 * fake_io_reboot then makes the io usable again.
 *
 * Lifetime: until fake_io_free. Bounds: FAKE_IO_OPS_MAX in flight, then -EAGAIN. */
#ifndef TESTS_SUPPORT_FAKE_IO_H
#define TESTS_SUPPORT_FAKE_IO_H

#include "base/io.h"
#include "tests/support/fake_disk.h"

enum { FAKE_IO_OPS_MAX = 64 };

enum fake_io_kind { FAKE_IO_READ, FAKE_IO_WRITE, FAKE_IO_SYNC, FAKE_IO_DIR_OP, FAKE_IO_KINDS };

struct fake_io;

struct fake_io *fake_io_new(uint64_t seed);
void fake_io_free(struct fake_io *f); /* nothing may be in flight */

struct io *fake_io_io(struct fake_io *f);
struct fake_disk *fake_io_disk(struct fake_io *f);
struct prng *fake_io_prng(struct fake_io *f);

/* Returns a new descriptor of the root directory. */
int fake_io_root(struct fake_io *f);

/* Completes one operation, runs one job, or reports one job as done. Returns false if nothing is
 * pending. */
bool fake_io_step(struct fake_io *f);
void fake_io_run(struct fake_io *f); /* steps until nothing is pending */
size_t fake_io_pending(const struct fake_io *f);

/* Advances the clock and runs the timers that are due. Does not complete any operation. */
void fake_io_advance(struct fake_io *f, uint64_t ms);

/* Makes the nth call of this kind from now (1: the next) fail with -error. An asynchronous call
 * fails on completion. A failed write leaves an arbitrary subset of its sectors. nth 0 clears the
 * fault. */
void fake_io_fail(struct fake_io *f, enum fake_io_kind kind, uint64_t nth, int error);
uint64_t fake_io_count(const struct fake_io *f, enum fake_io_kind kind); /* calls so far */

/* Makes the next n attempts to start an operation return -EAGAIN. */
void fake_io_set_busy(struct fake_io *f, uint64_t n);

void fake_io_crash(struct fake_io *f, enum fake_crash kind);
/* Crashes in the middle of the nth disk call or step from now on; 0: never. */
void fake_io_crash_at(struct fake_io *f, uint64_t nth, enum fake_crash kind);
bool fake_io_is_dead(const struct fake_io *f);
void fake_io_reboot(struct fake_io *f); /* nothing may be in flight */

#endif
