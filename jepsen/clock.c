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

#define CLOCK_STANDS INT64_MIN

enum { STANDS_AT_S = 1700000000, NS_PER_S = 1000000000 };

struct setting {
    int64_t difference_ms;
    int64_t slower;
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

static void day_change(struct timespec *now)
{
    int64_t ms = setting->difference_ms;
    if (ms == CLOCK_STANDS) {
        *now = (struct timespec){ .tv_sec = STANDS_AT_S };
        return;
    }
    int64_t ns = now->tv_nsec + ms % 1000 * 1000000;
    now->tv_sec += ms / 1000 + (ns >= NS_PER_S) - (ns < 0);
    now->tv_nsec = (ns + NS_PER_S) % NS_PER_S;
}

/* Advances the monotonic clock from its last reading, at the current rate. */
static void monotonic_change(struct timespec *now)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static int64_t real_ns, behind_ns; /* as of the last call */
    pthread_mutex_lock(&lock);
    int64_t ns = now->tv_sec * NS_PER_S + now->tv_nsec;
    int64_t slower = setting->slower;
    if (slower > 1 && real_ns > 0 && ns > real_ns)
        behind_ns += (ns - real_ns) - (ns - real_ns) / slower;
    real_ns = ns > real_ns ? ns : real_ns;
    ns = real_ns - behind_ns;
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
        day_change(now);
    else if (clock == CLOCK_MONOTONIC)
        monotonic_change(now);
    return 0;
}
