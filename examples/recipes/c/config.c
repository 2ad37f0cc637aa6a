/* Configuration with live reload: prints the keys under app/config/, and then each change.
 *
 *   cc -o config config.c $(pkg-config --cflags --libs holdfast) */
#include <holdfast.h>
#include <stdio.h>
#include <stdlib.h>

static void check(struct holdfast *h, enum holdfast_status status)
{
    if (status != HOLDFAST_OK) {
        fprintf(stderr, "config: %s\n", holdfast_error(h));
        exit(1);
    }
}

/* Reads everything and then watches from the next revision, so that no change is missed. */
static enum holdfast_status follow(struct holdfast *h)
{
    struct holdfast_range range = holdfast_prefix("app/config/");
    struct holdfast_result *r;
    struct holdfast_watch *watch;
    enum holdfast_status status = holdfast_get(h, range, &r);
    if (status != HOLDFAST_OK)
        return status;
    range.revision = r->revision + 1;
    status = holdfast_watch_open(h, range, &watch);
    while (status == HOLDFAST_OK) {
        for (size_t i = 0; i < r->kv_count; i++) {
            if (r->kvs[i].is_deleted)
                printf("%s deleted\n", r->kvs[i].key.data);
            else
                printf("%s=%s\n", r->kvs[i].key.data, r->kvs[i].value.data);
        }
        holdfast_result_free(r);
        status = holdfast_watch_next(watch, HOLDFAST_FOREVER, &r);
    }
    holdfast_result_free(r);
    holdfast_watch_close(watch);
    return status;
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    struct holdfast *h;
    enum holdfast_status status = holdfast_open(NULL, &h); /* reads ETCDCTL_ENDPOINTS and so on */
    check(h, status);
    /* A real service would replace all of its settings with those of each new read. */
    do {
        status = follow(h);
    } while (status == HOLDFAST_COMPACTED || status == HOLDFAST_UNAVAILABLE);
    check(h, status);
}
