#include "storage/tree/preload.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "base/assert.h"
#include "base/number.h"
#include "storage/tree/page_size.h"
#include "storage/tree/readahead.h"

struct loader {
    uintptr_t run_first; /* adjacent pages that have not been requested yet */
    uintptr_t run_end;
    uintptr_t in_flight[READAHEAD_REQUESTS_MAX]; /* a ring, with the last page of each request */
    size_t request_count;
};

/* Waiting through the map counts as a major fault, so the store is still seen to be cold. */
static void page_await(uintptr_t page)
{
    if (page != 0)
        (void)*(const volatile uint8_t *)(page * STORE_PAGE_BYTES);
}

static void run_request(struct loader *l)
{
    if (l->run_first == l->run_end)
        return;
    uintptr_t *slot = &l->in_flight[l->request_count++ % READAHEAD_REQUESTS_MAX];
    page_await(*slot);
    *slot = l->run_end - 1;
    readahead_request((const void *)(l->run_first * STORE_PAGE_BYTES),
                      (l->run_end - l->run_first) * STORE_PAGE_BYTES);
    l->run_first = l->run_end;
}

/* Pages ascend, but may repeat. */
static void page_add(struct loader *l, uintptr_t page)
{
    if (page < l->run_end)
        return;
    if (page > l->run_end || (page - l->run_first) * STORE_PAGE_BYTES >= READAHEAD_REQUEST_BYTES) {
        run_request(l);
        l->run_first = page;
    }
    l->run_end = page + 1;
}

static int address_order(const void *a, const void *b)
{
    const struct slice *x = a;
    const struct slice *y = b;
    return NUMBER_ORDER((uintptr_t)x->data, (uintptr_t)y->data);
}

void preload_spans(struct slice *spans, size_t count)
{
    struct loader l = { 0 };
    qsort(spans, count, sizeof *spans, address_order);
    for (size_t i = 0; i < count; i++) {
        uintptr_t start = (uintptr_t)spans[i].data;
        for (uintptr_t page = start / STORE_PAGE_BYTES;
             page * STORE_PAGE_BYTES < start + spans[i].size; page++)
            page_add(&l, page);
    }
    run_request(&l);
    for (size_t i = 0; i < READAHEAD_REQUESTS_MAX; i++)
        page_await(l.in_flight[i]);
}

bool preload_is_due(void)
{
    static _Thread_local long faults;
    struct rusage usage;
    if (getrusage(RUSAGE_THREAD, &usage) != 0 || usage.ru_majflt == faults)
        return false;
    faults = usage.ru_majflt;
    return true;
}
