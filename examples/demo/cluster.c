#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/client.h"
#include "examples/demo/demo.h"

/* A killed node stays down long enough for the user to see that the others keep serving. */
enum { DOWN_MS = 10000 };

static const uint16_t default_ports[DEMO_NODE_COUNT] = { 2379, 22379, 32379 };

static void print_overview(const struct demo_nodes *nodes, const struct demo_node *leader)
{
    for (size_t i = 0; i < DEMO_NODE_COUNT; i++) {
        const struct demo_node *node = &nodes->items[i];
        demo_print(DEMO_PLAIN, "%s  http://%s  process %d  log: %s", node->name, node->endpoint,
                   (int)node->pid, node->log_path);
        if (node->client_port != default_ports[i])
            demo_print(DEMO_BOLD, "    port %u was in use", default_ports[i]);
    }
    demo_print(DEMO_PLAIN, "web console: http://%s/console", nodes->items[0].endpoint);
    demo_print(DEMO_GOOD, "%s is the leader. Try:", leader->name);
    printf("\n    export ETCDCTL_ENDPOINTS=%s,%s,%s\n", nodes->items[0].endpoint,
           nodes->items[1].endpoint, nodes->items[2].endpoint);
    /* holdfastctl is installed next to holdfastd. */
    size_t size = strlen(nodes->server);
    static const char daemon[] = "holdfastd";
    bool is_ours =
        size >= strlen(daemon) && strcmp(nodes->server + size - strlen(daemon), daemon) == 0;
    int directory_size = is_ours ? (int)(size - strlen(daemon)) : 0;
    if (directory_size > 0)
        printf("    export PATH=\"%.*s:$PATH\"\n", directory_size, nodes->server);
    const char *ctl = is_ours ? "holdfastctl" : "etcdctl";
    printf("    %s put greeting hello && %s get greeting\n"
           "    %s endpoint status -w table\n\n"
           "Kill a member with kill -9, and the others keep serving. Ctrl-C stops all three.\n",
           ctl, ctl, ctl);
    fflush(stdout);
}

/* Restarts a node DOWN_MS after the user killed it. *down_ms is when it was found dead, or 0.
 * Returns false if it cannot be started. */
static bool restart_if_due(struct demo_nodes *nodes, struct demo_node *node, uint64_t *down_ms)
{
    if (node->pid != 0 && !demo_node_is_alive(node)) {
        demo_print(DEMO_BAD, "%s is down; the others keep serving, and it restarts in %d seconds",
                   node->name, DOWN_MS / 1000);
        *down_ms = clock_now_ms();
    }
    if (node->pid != 0 || clock_now_ms() - *down_ms < DOWN_MS)
        return true;
    if (!demo_node_start(nodes, node))
        return false;
    demo_print(DEMO_GOOD, "%s restarted as process %d", node->name, (int)node->pid);
    return true;
}

int demo_cluster_run(struct demo_nodes *nodes)
{
    uint64_t term = 0, down_ms[DEMO_NODE_COUNT] = { 0 };
    for (size_t i = 0; i < DEMO_NODE_COUNT; i++) {
        if (!demo_node_start(nodes, &nodes->items[i]))
            return EXIT_FAILURE;
    }
    struct demo_node *leader = demo_wait_ready(nodes, &term);
    if (leader == NULL)
        return demo_is_interrupted() ? EXIT_SUCCESS : EXIT_FAILURE;
    print_overview(nodes, leader);
    while (!demo_is_interrupted()) {
        for (size_t i = 0; i < DEMO_NODE_COUNT; i++) {
            if (!restart_if_due(nodes, &nodes->items[i], &down_ms[i]))
                return EXIT_FAILURE;
        }
        demo_wait_signal();
    }
    demo_print(DEMO_PLAIN, "stopping");
    return EXIT_SUCCESS;
}
