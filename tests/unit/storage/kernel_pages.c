#include "tests/unit/storage/kernel_pages.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

static int simulated_bytes;

void kernel_pages_simulate(int page_bytes)
{
    simulated_bytes = page_bytes;
}

int getpagesize(void)
{
    const char *text = getenv("HOLDFAST_TEST_PAGE_BYTES");
    if (simulated_bytes != 0)
        return simulated_bytes;
    return (int)(text != nullptr ? strtoul(text, nullptr, 10) : getauxval(AT_PAGESZ));
}

/* Criterion needs the real size. */
long sysconf(int name)
{
    Dl_info caller;
    if (name == _SC_PAGESIZE && dladdr(__builtin_return_address(0), &caller) != 0 &&
        strstr(caller.dli_fname, "liblmdb") != nullptr)
        return getpagesize();
    long (*real)(int) = dlsym(RTLD_NEXT, "sysconf");
    return real(name);
}
