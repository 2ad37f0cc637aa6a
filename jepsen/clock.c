/* clock: an LD_PRELOAD library that skews the clocks of one host.
 *
 * HOLDFAST_CLOCK names a file with two numbers, which may change at any time:
 *   - the offset of the wall clock in milliseconds, or CLOCK_FROZEN to stop it;
 *   - the factor by which the monotonic clock is slowed down, or 0 for normal speed. */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define CLOCK_FROZEN INT64_MIN

enum { FROZEN_AT_S = 1700000000, NS_PER_S = 1000000000 };

struct setting {
    int64_t offset_ms;
    int64_t slowdown;
};

static const volatile struct setting *setting;
static int (*clock_real)(clockid_t, struct timespec *);

static void __attribute__((constructor)) clock_open(void)
{
    const char *name = getenv("HOLDFAST_CLOCK");
    int fd = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *map = mmap(NULL, sizeof *setting, PROT_READ, MAP_SHARED, fd, 0);
    if (map != MAP_FAILED)
        setting = map;
    if (fd >= 0)
        close(fd);
}

static void realtime_adjust(struct timespec *now)
{
    int64_t ms = setting->offset_ms;
    if (ms == CLOCK_FROZEN) {
        *now = (struct timespec){ .tv_sec = FROZEN_AT_S };
        return;
    }
    int64_t ns = now->tv_nsec + ms % 1000 * 1000000;
    now->tv_sec += ms / 1000 + (ns >= NS_PER_S) - (ns < 0);
    now->tv_nsec = (ns + NS_PER_S) % NS_PER_S;
}

/* Advances the monotonic clock from its last reading, at the current rate. */
static void monotonic_adjust(struct timespec *now)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static int64_t real_ns, lag_ns; /* as of the last call */
    pthread_mutex_lock(&lock);
    int64_t ns = now->tv_sec * NS_PER_S + now->tv_nsec;
    int64_t slowdown = setting->slowdown;
    if (slowdown > 1 && real_ns > 0 && ns > real_ns)
        lag_ns += (ns - real_ns) - (ns - real_ns) / slowdown;
    real_ns = ns > real_ns ? ns : real_ns;
    ns = real_ns - lag_ns;
    pthread_mutex_unlock(&lock);
    *now = (struct timespec){ .tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S };
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    if (!clock_real)
        *(void **)&clock_real = dlsym(RTLD_NEXT, "clock_gettime");
    int rc = clock_real(clock, now);
    if (rc != 0 || !setting)
        return rc;
    if (clock == CLOCK_REALTIME)
        realtime_adjust(now);
    else if (clock == CLOCK_MONOTONIC)
        monotonic_adjust(now);
    return 0;
}
