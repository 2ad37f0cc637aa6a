/* load: the clients of one workload.
 *
 *   load WORKLOAD ENDPOINT,... WORKERS TIMEOUT_MS PACE_MS SEED EPOCH_NS HISTORY CA_FILE HAS_USERS
 *
 * Runs until standard input is closed, which happens after the faults have healed. The workers then
 * perform their final reads, and the program prints the operation counts as one line of JSON. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "jepsen/load/load.h"

enum { CLIENT_OPS = 500 }; /* operations before reconnecting to a random endpoint */

static const struct workload *const workloads[] = {
    &workload_append, &workload_bank,   &workload_election,   &workload_lease,
    &workload_lock,   &workload_queue,  &workload_permission, &workload_register,
    &workload_set,    &workload_unique, &workload_watch,
};

static struct load load;

static void client_renew(struct worker *w)
{
    const char *user = load.workload->user ? load.workload->user(w->number) : LOAD_USER;
    uint32_t first = below(w, (uint32_t)load.endpoint_count);
    bool is_logged_in, is_other_logged_in;
    client_close(w->client);
    client_close(w->other_client);
    w->client = load_client(&load, first, user, &is_logged_in);
    w->other_client = load_client(&load, first + 1, user, &is_other_logged_in);
    w->is_logged_in = is_logged_in && is_other_logged_in;
}

static void *steps_run(void *argument)
{
    struct worker *w = argument;
    while (!atomic_load(&load.stops)) {
        uint64_t before = w->op_count;
        load.workload->step(w);
        if (before / CLIENT_OPS != w->op_count / CLIENT_OPS || !w->is_logged_in)
            client_renew(w);
        if (load.pace_ms > 0)
            pause_ms(below(w, 2 * load.pace_ms + 1));
    }
    return NULL;
}

static void *finish_run(void *argument)
{
    struct worker *w = argument;
    client_renew(w);
    load.workload->finish(w);
    return NULL;
}

static void workers_start(void *(*run)(void *))
{
    for (uint32_t i = 0; i < load.worker_count; i++)
        ASSERT(pthread_create(&load.workers[i].thread, NULL, run, &load.workers[i]) == 0);
}

static void workers_join(void)
{
    for (uint32_t i = 0; i < load.worker_count; i++)
        pthread_join(load.workers[i].thread, NULL);
}

static bool load_open(char **argv)
{
    for (size_t i = 0; i < sizeof workloads / sizeof workloads[0]; i++) {
        if (strcmp(workloads[i]->name, argv[1]) == 0)
            load.workload = workloads[i];
    }
    for (char *at = strtok(argv[2], ","); at && load.endpoint_count < ENDPOINTS_MAX;
         at = strtok(NULL, ","))
        load.endpoints[load.endpoint_count++] = at;
    load.worker_count = (uint32_t)strtoul(argv[3], NULL, 10);
    load.timeout_ms = (uint32_t)strtoul(argv[4], NULL, 10);
    load.pace_ms = (uint32_t)strtoul(argv[5], NULL, 10);
    load.seed = strtoull(argv[6], NULL, 10);
    load.epoch_ns = strtoull(argv[7], NULL, 10);
    if (!load.workload || load.endpoint_count == 0 || load.worker_count == 0 ||
        load.worker_count > WORKERS_MAX || load.timeout_ms == 0)
        return false;
    load.ca_file = argv[9];
    load.auth_is_enabled = argv[10][0] == '1';
    load.history = fopen(argv[8], "w");
    pthread_mutex_init(&load.lock, NULL);
    for (uint32_t i = 0; i < load.worker_count; i++) {
        struct worker *w = &load.workers[i];
        w->load = &load;
        w->number = i;
        w->process = i;
        w->invoked = w->value = buffer_growable(BUFFER_UNCAPPED); /* bounded by the responses */
        w->rng = prng_seeded(load.seed * WORKERS_MAX + i);
        client_renew(w);
    }
    return load.history != NULL;
}

static void load_close(void)
{
    for (uint32_t i = 0; i < load.worker_count; i++) {
        struct worker *w = &load.workers[i];
        client_close(w->client);
        client_close(w->other_client);
        buffer_done(&w->invoked);
        buffer_done(&w->value);
    }
    pthread_mutex_destroy(&load.lock);
}

int main(int argc, char **argv)
{
    if (argc != 11 || !load_open(argv)) {
        fputs("usage: load WORKLOAD ENDPOINT,... WORKERS TIMEOUT_MS PACE_MS SEED EPOCH_NS "
              "HISTORY CA_FILE HAS_USERS\n",
              stderr);
        return 2;
    }
    workers_start(steps_run);
    char ignored[64];
    while (read(STDIN_FILENO, ignored, sizeof ignored) > 0)
        continue;
    atomic_store(&load.stops, true);
    workers_join();
    if (load.workload->finish) {
        workers_start(finish_run);
        workers_join();
    }
    load_close();
    bool is_written = fclose(load.history) == 0;
    printf("{\"ok\": %" PRIu64 ", \"fail\": %" PRIu64 ", \"info\": %" PRIu64 "}\n",
           load.ends[OP_OK], load.ends[OP_FAIL], load.ends[OP_INFO]);
    return is_written ? 0 : 1;
}
