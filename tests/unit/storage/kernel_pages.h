/* kernel_pages.h: simulates a kernel with larger pages, as on some arm64 systems.
 *
 * LMDB and our own code see the simulated size. HOLDFAST_TEST_PAGE_BYTES sets the size for all
 * tests (tests/run). */
#ifndef TESTS_UNIT_STORAGE_KERNEL_PAGES_H
#define TESTS_UNIT_STORAGE_KERNEL_PAGES_H

void kernel_pages_simulate(int page_bytes);

#endif
