/* addr.h: parses and resolves etcd's URLs: http://host:port, https://host:port, unix://path and
 * unixs://path.
 *
 * Thread: any. addr_parse_url resolves nothing; addr_resolve blocks, so call it before the loop
 *         runs or in a job. */
#ifndef RPC_WIRE_ADDR_H
#define RPC_WIRE_ADDR_H

#include "base/io.h"

enum { ADDR_HOST_BYTES_MAX = 256, ADDR_TEXT_BYTES_MAX = 300, ADDR_LIST_MAX = 8 };

struct addr_url {
    bool tls;                       /* https or unixs */
    bool is_unix;                   /* host is the path of a socket */
    char host[ADDR_HOST_BYTES_MAX]; /* without the brackets of an IPv6 address */
    uint16_t port;
};

/* Returns false if the URL is invalid, and sets *ret_why to a static string with the reason. */
bool addr_parse_url(struct slice text, struct addr_url *ret_url, const char **ret_why);

/* A peer's certificate must name the host of its URL, and the path of a socket is no host. */
static inline bool addr_suits_peers(const struct addr_url *url)
{
    return !(url->is_unix && url->tls);
}

/* An address to listen on. */
struct addr_listen {
    struct io_addr addr;
    bool is_tls;
};

/* The addresses of a host, in the order in which to dial them. */
struct addr_list {
    struct io_addr addrs[ADDR_LIST_MAX];
    uint32_t count; /* at least 1 */
};

/* Resolves a host name or address. IPv4 comes first, and the families then alternate, so that an
 * unreachable one cannot fill the list. Returns 0, or an EAI_ code for gai_strerror. */
int addr_resolve_all(const struct addr_url *url, struct addr_list *ret_list);

/* Returns the first of them, which is the one that etcd would listen on. */
int addr_resolve(const struct addr_url *url, struct io_addr *ret_addr);

/* Builds the address of a Unix socket. Returns false if the path is too long. */
bool addr_of_path(const char *path, struct io_addr *ret_addr);

/* Formats the address as "127.0.0.1:2379" or "[::1]:2379". Returns `text`. */
char *addr_format(const struct io_addr *addr, char text[ADDR_TEXT_BYTES_MAX]);

uint16_t addr_port(const struct io_addr *addr);

/* Returns true for 127.0.0.0/8, ::1 and Unix sockets. */
bool addr_is_loopback(const struct io_addr *addr);

/* Identifies a client for per-source limits. Can be compared with memcmp. */
struct addr_source {
    uint8_t bytes[9];
};

/* Returns the source: an IPv4 address, the /64 prefix of an IPv6 address (one host may use all of
 * it), or the user ID of a process on a Unix socket. Unidentified remotes share one source. */
struct addr_source addr_source_of(const struct io_remote *remote);

/* Identifies a single host. Use this to grant privileges: one granted to a source would extend to
 * the whole /64. Can be compared with memcmp. */
struct addr_host {
    struct addr_source source;
    uint8_t interface_id[8]; /* the low 64 bits of an IPv6 address */
};

struct addr_host addr_host_of(const struct io_remote *remote);

/* Formats the host as "10.0.0.7", "::1", "uid 1000" or "unknown address". Returns `text`. */
constexpr size_t ADDR_HOST_TEXT_BYTES = 48;
char *addr_host_format(const struct addr_host *host, char text[static ADDR_HOST_TEXT_BYTES]);

#endif
