#include "tools/ctl/cli/pager.h"

#include <stdlib.h>

struct slice ctl_prefix_end(struct slice prefix, uint8_t *ret_end)
{
    size_t size = prefix.size;
    if (size > 0)
        memcpy(ret_end, prefix.data, size);
    while (size > 0 && ret_end[size - 1] == 0xff)
        size--;
    if (size > 0)
        ret_end[size - 1]++;
    else
        ret_end[size++] = '\0';
    return slice_of(ret_end, size);
}

struct ctl_pager ctl_pager_of(struct slice first, struct slice end, int64_t page_keys)
{
    struct ctl_pager p = { .request = ETCDSERVERPB__RANGE_REQUEST__INIT, .has_more = true };
    p.request.key = pb_of_slice(first);
    p.request.range_end = pb_of_slice(end);
    p.request.limit = page_keys;
    return p;
}

void ctl_pager_done(struct ctl_pager *p)
{
    free(p->key);
    *p = (struct ctl_pager){ 0 };
}

const Etcdserverpb__RangeResponse *ctl_pager_read(struct ctl_pager *p, struct client *client,
                                                  struct arena *arena, struct ctl_error *ret_error)
{
    ASSERT(p->has_more);
    const Etcdserverpb__RangeResponse *page =
        ctl_ask(client, &client_kv_range, &p->request.base, arena, ret_error);
    if (!page || ctl_pager_advance(p, page))
        return page;
    ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    return NULL;
}

bool ctl_pager_advance(struct ctl_pager *p, const Etcdserverpb__RangeResponse *page)
{
    p->has_more = page->more && page->n_kvs > 0;
    if (!p->has_more)
        return true;
    struct slice last = slice_of_pb(page->kvs[page->n_kvs - 1]->key);
    uint8_t *successor = realloc(p->key, last.size + 1);
    if (!successor)
        return false;
    slice_copy(successor, last);
    successor[last.size] = 0;
    p->key = successor;
    p->request.key = pb_of_slice(slice_of(successor, last.size + 1));
    return true;
}
