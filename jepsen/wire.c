/* wire: the network between the hosts of a testbed.
 *
 *   wire HOSTS SEED
 *
 * Creates HOSTS network namespaces. Host I has the address 10.0.0.I on a TUN device, and wire
 * forwards packets between the devices. Each direction of each link can therefore drop, delay and
 * throttle packets, on any kernel with TUN. wire first prints one line with the paths of the
 * namespaces. It then reads commands from standard input and acknowledges each with "ok":
 *
 *   link FROM TO LOSS DELAY_MS JITTER_MS KBIT [ENTRIES_MS]
 *
 * LOSS is in packets per million; 1000000 cuts the link. KBIT 0 means unlimited bandwidth. A link
 * never reorders packets, except that ENTRIES_MS further delays the peer connection that carries
 * entries, so that heartbeats overtake them. The network disappears when the process exits. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/prng.h"

enum {
    HOSTS_MAX = 32,
    MTU = 1500,
    PACKET_BYTES_MAX = 1 << 17, /* with TSO, a packet has up to 64 KiB of TCP data */
    BURST = 64,                 /* packets read from one host at a time */
    QUEUE_BYTES_MAX = 1 << 20,  /* per link; the excess is tail-dropped */
    PACKETS_MAX = 1 << 16,
    LOSS_ALL = 1000000,
    PRIORITY = -10,
    PEER_PORT = 2380,
};

struct link {
    uint64_t loss; /* of LOSS_ALL */
    uint64_t delay_us, jitter_us, entries_us;
    uint64_t kbit;
    uint64_t free_us; /* when the last queued packet has been transmitted */
    uint64_t last_us; /* when it arrives */
    size_t queued_bytes;
    uint16_t urgent_port; /* the source port of the newest peer connection */
};

struct packet {
    uint64_t due_us;
    uint64_t number; /* breaks ties in FIFO order */
    struct link *link;
    uint32_t to;
    size_t size;
    uint8_t bytes[];
};

static int tuns[HOSTS_MAX + 1]; /* indexed by host number, from 1 */
static struct link links[HOSTS_MAX + 1][HOSTS_MAX + 1];
static uint32_t host_count;
static struct packet *heap[PACKETS_MAX]; /* min-heap by due time */
static size_t heap_count;
static uint64_t packet_number;
static struct prng rng;

static uint64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static _Noreturn void fail(const char *what)
{
    fprintf(stderr, "wire: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* ---- hosts ---- */

static void address_set(int fd, struct ifreq *request, unsigned long what, uint32_t address)
{
    struct sockaddr_in in = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(address) };
    memcpy(&request->ifr_addr, &in, sizeof in);
    if (ioctl(fd, what, request) != 0)
        fail("setting an address");
}

static void interface_up(int fd, struct ifreq *request)
{
    if (ioctl(fd, SIOCGIFFLAGS, request) != 0)
        fail("reading the interface flags");
    request->ifr_flags |= IFF_UP;
    if (ioctl(fd, SIOCSIFFLAGS, request) != 0)
        fail("bringing an interface up");
}

/* Creates a host in a new network namespace, which an open descriptor keeps alive. */
static void host_open(uint32_t host)
{
    if (unshare(CLONE_NEWNET) != 0)
        fail("creating a network namespace");
    int space = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct ifreq request = { .ifr_name = "tun0", .ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR };
    if (space < 0 || tun < 0 || control < 0 || ioctl(tun, TUNSETIFF, &request) != 0)
        fail("/dev/net/tun");
    if (ioctl(tun, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) != 0)
        fail("setting the offloads");
    address_set(control, &request, SIOCSIFADDR, 0x0a000000 + host);
    address_set(control, &request, SIOCSIFNETMASK, 0xffffff00);
    request.ifr_mtu = MTU;
    if (ioctl(control, SIOCSIFMTU, &request) != 0)
        fail("setting the MTU");
    interface_up(control, &request);
    memcpy(request.ifr_name, "lo", sizeof "lo");
    interface_up(control, &request);
    close(control);
    tuns[host] = tun;
    printf("%s/proc/%d/fd/%d", host == 1 ? "" : " ", getpid(), space);
}

/* ---- packets in flight ---- */

static bool is_earlier(const struct packet *a, const struct packet *b)
{
    return a->due_us != b->due_us ? a->due_us < b->due_us : a->number < b->number;
}

static void heap_push(struct packet *p)
{
    size_t i = heap_count++;
    for (; i > 0 && is_earlier(p, heap[(i - 1) / 2]); i = (i - 1) / 2)
        heap[i] = heap[(i - 1) / 2];
    heap[i] = p;
}

static struct packet *heap_pop(void)
{
    struct packet *first = heap[0], *last = heap[--heap_count];
    size_t i = 0;
    for (size_t child = 1; child < heap_count; child = 2 * i + 1) {
        child += child + 1 < heap_count && is_earlier(heap[child + 1], heap[child]);
        if (!is_earlier(heap[child], last))
            break;
        heap[i] = heap[child];
        i = child;
    }
    heap[i] = last;
    return first;
}

static void deliver(uint32_t to, const uint8_t *bytes, size_t size)
{
    IGNORE(write(tuns[to], bytes, size) < 0, "the packet is dropped if the host's queue is full");
}

static void due_deliver(void)
{
    uint64_t now = now_us();
    while (heap_count > 0 && heap[0]->due_us <= now) {
        struct packet *p = heap_pop();
        p->link->queued_bytes -= p->size;
        deliver(p->to, p->bytes, p->size);
        free(p);
    }
}

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns a TCP segment's additional delay. TLS hides what a peer connection carries, but a member
 * always dials its urgent connection after the one for entries (rpc/peer/link.c). */
static uint64_t segment_delay_us(struct link *link, const uint8_t *segment)
{
    struct tcphdr tcp;
    memcpy(&tcp, segment, sizeof tcp);
    if (ntohs(tcp.dest) != PEER_PORT)
        return 0;
    if (tcp.syn)
        link->urgent_port = tcp.source;
    return tcp.source == link->urgent_port ? 0 : link->entries_us;
}

static void carry(struct link *link, uint32_t to, const uint8_t *bytes, size_t size,
                  uint64_t extra_us)
{
    if (link->loss > 0 && prng_below(&rng, LOSS_ALL) < link->loss)
        return;
    if (link->delay_us + extra_us == 0 && link->jitter_us == 0 && link->kbit == 0 &&
        link->queued_bytes == 0) {
        deliver(to, bytes, size);
        return;
    }
    uint64_t path_bytes = link->kbit * link->delay_us / 8000;
    if (link->queued_bytes + size > path_bytes + QUEUE_BYTES_MAX || heap_count == PACKETS_MAX)
        return;
    struct packet *p = malloc(sizeof *p + size);
    if (!p)
        return;
    link->free_us =
        later(now_us(), link->free_us) + (link->kbit > 0 ? size * 8 * 1000 / link->kbit : 0);
    link->last_us = later(link->last_us,
                          link->free_us + link->delay_us + prng_below(&rng, link->jitter_us + 1));
    *p = (struct packet){ .due_us = link->last_us + extra_us,
                          .number = packet_number++,
                          .link = link,
                          .to = to,
                          .size = size };
    memcpy(p->bytes, bytes, size);
    link->queued_bytes += size;
    heap_push(p);
}

static void host_read(uint32_t from)
{
    static uint8_t bytes[PACKET_BYTES_MAX];
    for (int i = 0; i < BURST; i++) {
        ssize_t got = read(tuns[from], bytes, sizeof bytes);
        if (got < 0)
            return;
        struct iphdr ip;
        const size_t head = sizeof(struct virtio_net_hdr);
        if ((size_t)got < head + sizeof ip)
            continue;
        memcpy(&ip, bytes + head, sizeof ip);
        uint32_t to = ntohl(ip.daddr) - 0x0a000000;
        if (ip.version != 4 || to < 1 || to > host_count)
            continue;
        struct link *link = &links[from][to];
        size_t payload = head + 4 * (size_t)ip.ihl;
        bool is_tcp = ip.protocol == IPPROTO_TCP && (size_t)got >= payload + sizeof(struct tcphdr);
        carry(link, to, bytes, (size_t)got, is_tcp ? segment_delay_us(link, bytes + payload) : 0);
    }
}

/* ---- commands ---- */

static void command(const char *line)
{
    uint32_t from, to;
    struct link set = { 0 };
    if (sscanf(
            line,
            "link %" SCNu32 " %" SCNu32 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64,
            &from, &to, &set.loss, &set.delay_us, &set.jitter_us, &set.kbit, &set.entries_us) < 6 ||
        from < 1 || from > host_count || to < 1 || to > host_count) {
        fprintf(stderr, "wire: unknown command: %s\n", line);
        exit(2);
    }
    struct link *link = &links[from][to];
    link->loss = set.loss;
    link->delay_us = set.delay_us * 1000;
    link->jitter_us = set.jitter_us * 1000;
    link->entries_us = set.entries_us * 1000;
    link->kbit = set.kbit;
    puts("ok");
}

/* Runs the available commands. Returns false at the end of the input. */
static bool commands_read(void)
{
    static char text[4096];
    static size_t size;
    ssize_t got = read(STDIN_FILENO, text + size, sizeof text - size - 1);
    if (got <= 0)
        return false;
    size += (size_t)got;
    text[size] = '\0';
    char *line = text;
    for (char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        command(line);
    }
    size -= (size_t)(line - text);
    memmove(text, line, size);
    fflush(stdout);
    return true;
}

static void run(void)
{
    struct pollfd fds[HOSTS_MAX + 1] = { { .fd = STDIN_FILENO, .events = POLLIN } };
    for (uint32_t i = 1; i <= host_count; i++)
        fds[i] = (struct pollfd){ .fd = tuns[i], .events = POLLIN };
    for (;;) {
        struct timespec wait = { 0 };
        uint64_t now = now_us();
        if (heap_count > 0 && heap[0]->due_us > now) {
            wait.tv_sec = (time_t)((heap[0]->due_us - now) / 1000000);
            wait.tv_nsec = (long)((heap[0]->due_us - now) % 1000000 * 1000);
        }
        if (ppoll(fds, host_count + 1, heap_count > 0 ? &wait : NULL, NULL) < 0 && errno != EINTR)
            fail("poll");
        due_deliver();
        for (uint32_t i = 1; i <= host_count; i++) {
            if (fds[i].revents & POLLIN)
                host_read(i);
        }
        if (fds[0].revents != 0 && !commands_read())
            return;
    }
}

int main(int argc, char **argv)
{
    host_count = argc == 3 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
    if (host_count < 1 || host_count > HOSTS_MAX) {
        fprintf(stderr, "usage: wire HOSTS SEED\n");
        return 2;
    }
    rng = prng_seeded(strtoull(argv[2], NULL, 10));
    for (uint32_t i = 1; i <= host_count; i++)
        host_open(i);
    putchar('\n');
    fflush(stdout);
    /* Busy hosts should not slow down the network. Raising the priority needs privileges. */
    IGNORE(setpriority(PRIO_PROCESS, 0, PRIORITY) != 0, "the default priority also works");
    run();
    return 0;
}
