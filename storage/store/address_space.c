#include "storage/store/address_space.h"

#include <pthread.h>
#include <sys/mman.h>

enum {
    /* The store, a snapshot that is being received, and a restore or standby copy. The fourth is
     * left for the heap. */
    SHARES = 4,
    UNIT_BYTES = 1 << 20,
};

static uint64_t map_bytes_max;

static void measure(void)
{
    uint64_t units = STORE_MAP_BYTES_MAX / UNIT_BYTES;
    for (; units > 1; units = units * 7 / 8) {
        size_t size = SHARES * units * UNIT_BYTES;
        void *map = mmap(NULL, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        if (map != MAP_FAILED) {
            munmap(map, size);
            break;
        }
    }
    map_bytes_max = units * UNIT_BYTES;
}

uint64_t store_map_bytes_max(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, measure);
    return map_bytes_max;
}
