/* Service discovery: registers app/services/NAME while it runs, and prints the members as they
 * change.
 *
 *   cc -o discovery discovery.c $(pkg-config --cflags --libs holdfast) */
#include <holdfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void check(struct holdfast *h, enum holdfast_status status)
{
    if (status != HOLDFAST_OK) {
        fprintf(stderr, "discovery: %s\n", holdfast_error(h));
        exit(1);
    }
}

#define SERVICES "app/services/"

/* Prints the members, and waits until they change or our registration is lost. */
static enum holdfast_status show(struct holdfast *h, const char *key, struct holdfast_lease *lease)
{
    struct holdfast_range range = holdfast_prefix(SERVICES);
    struct holdfast_result *r;
    enum holdfast_status status = holdfast_get(h, range, &r);
    if (status != HOLDFAST_OK)
        return status;
    bool is_listed = false;
    printf("members:");
    for (size_t i = 0; i < r->kv_count; i++) {
        is_listed |= strcmp(r->kvs[i].key.data, key) == 0;
        printf(" %s", r->kvs[i].key.data + range.key.size);
    }
    printf("\n");
    range.revision = r->revision + 1;
    holdfast_result_free(r);
    if (!is_listed)
        return HOLDFAST_LOST;

    struct holdfast_watch *watch;
    status = holdfast_watch_open(h, range, &watch);
    if (status != HOLDFAST_OK)
        return status;
    do {
        status = holdfast_watch_next(watch, 1000, &r);
    } while (status == HOLDFAST_TIMEOUT && !holdfast_lease_is_lost(lease, 0));
    holdfast_result_free(r);
    holdfast_watch_close(watch);
    return status == HOLDFAST_TIMEOUT ? HOLDFAST_LOST : status;
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fputs("usage: discovery NAME\n", stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    struct holdfast *h;
    enum holdfast_status status = holdfast_open(NULL, &h); /* reads ETCDCTL_ENDPOINTS and so on */
    check(h, status);
    char key[256];
    snprintf(key, sizeof key, SERVICES "%s", argv[1]);
    do { /* registers again if the key is deleted, or an outage outlasts the lease */
        struct holdfast_lease *lease;
        status = holdfast_lease_grant(h, 10, &lease);
        if (status == HOLDFAST_OK)
            status = holdfast_put(h, holdfast_text(key), holdfast_text("http://10.0.0.7/"),
                                  holdfast_lease_id(lease), NULL);
        bool is_registered = status == HOLDFAST_OK;
        while (is_registered && (status == HOLDFAST_OK || status == HOLDFAST_UNAVAILABLE ||
                                 status == HOLDFAST_COMPACTED))
            status = holdfast_lease_is_lost(lease, 0) ? HOLDFAST_LOST : show(h, key, lease);
        holdfast_lease_revoke(lease);
    } while (status == HOLDFAST_LOST || status == HOLDFAST_UNAVAILABLE ||
             status == HOLDFAST_IN_DOUBT);
    check(h, status);
}
