/* Leader election: campaigns in app/leader, and leads until its lease or its key is lost.
 *
 *   cc -o election election.c $(pkg-config --cflags --libs holdfast) */
#include <holdfast.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static void check(struct holdfast *h, enum holdfast_status status)
{
    if (status != HOLDFAST_OK) {
        fprintf(stderr, "election: %s\n", holdfast_error(h));
        exit(1);
    }
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fputs("usage: election NAME\n", stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    struct holdfast *h;
    enum holdfast_status status = holdfast_open(NULL, &h); /* reads ETCDCTL_ENDPOINTS and so on */
    check(h, status);
    const struct holdfast_lock_options candidate = { .name = "app/leader",
                                                     .value = holdfast_text(argv[1]) };
    struct holdfast_lock *leadership;
    do {
        status = holdfast_lock_acquire(h, &candidate, HOLDFAST_FOREVER, &leadership);
    } while (status == HOLDFAST_LOST);
    check(h, status);
    printf("leader %s %" PRId64 "\n", argv[1], leadership->token);
    while (!holdfast_lease_is_lost(leadership->lease, 1000)) {
        /* The leader's work goes here. Fence its writes, as in lock.c. */
    }
    printf("lost\n");
    holdfast_lock_release(leadership);
    holdfast_close(h);
    return 1;
}
