#include "rpc/wire/addr.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>

#include "base/assert.h"

static bool take_prefix(struct slice *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (text->size < size || strncasecmp((const char *)text->data, prefix, size) != 0)
        return false;
    *text = slice_of(text->data + size, text->size - size);
    return true;
}

static const char *take_scheme(struct slice *text, struct addr_url *url)
{
    static const struct {
        const char *prefix;
        bool tls;
        bool is_unix;
    } schemes[] = { { "http://", false, false }, { "https://", true, false },
                    { "unix://", false, true },  { "unixs://", true, true },
                    { "unix:", false, true },    { "unixs:", true, true } };
    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        if (take_prefix(text, schemes[i].prefix)) {
            url->tls = schemes[i].tls;
            url->is_unix = schemes[i].is_unix;
            return NULL;
        }
    }
    return "the URL must begin with http:// or https://";
}

static bool is_alnum(uint8_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool is_all_digits(const char *text)
{
    return text[strspn(text, "0123456789")] == '\0';
}

/* A host that consists of digits and dots must be an IPv4 address. Short forms such as "127.1" are
 * rejected because resolvers disagree about them. */
static bool host_name_is_valid(const char *host)
{
    for (const char *c = host; *c; c++) {
        if (!is_alnum((uint8_t)*c) && *c != '.' && *c != '-' && *c != '_')
            return false;
    }
    struct in_addr ipv4;
    return host[strspn(host, "0123456789.")] != '\0' || inet_pton(AF_INET, host, &ipv4) == 1;
}

/* A zone may follow the address (RFC 6874); getaddrinfo checks the interface name. */
static bool host_ipv6_is_valid(const char *host)
{
    char bare[INET6_ADDRSTRLEN];
    size_t size = strcspn(host, "%");
    if (size >= sizeof bare)
        return false;
    memcpy(bare, host, size);
    bare[size] = '\0';
    for (const char *c = host + size; *c; c++) {
        if (!is_alnum((uint8_t)*c) && !strchr("%.-_", *c))
            return false;
    }
    bool zone_is_empty = host[size] == '%' && host[size + 1] == '\0';
    struct in6_addr ipv6;
    return !zone_is_empty && inet_pton(AF_INET6, bare, &ipv6) == 1;
}

static bool copy_text(struct slice text, char *to, size_t to_bytes)
{
    if (text.size >= to_bytes || (text.size > 0 && memchr(text.data, '\0', text.size)))
        return false;
    slice_copy_text(to, text);
    return true;
}

static const char *parse_host(struct slice host, bool in_brackets, struct addr_url *url)
{
    if (host.size == 0)
        return "the URL has no host";
    if (!copy_text(host, url->host, sizeof url->host))
        return "the host is too long or contains a NUL byte";
    if (in_brackets)
        return host_ipv6_is_valid(url->host) ? NULL : "invalid IPv6 address in brackets";
    if (strchr(url->host, ':'))
        return "an IPv6 address needs brackets: http://[::1]:2379";
    return host_name_is_valid(url->host) ? NULL : "invalid host name or address";
}

static const char *parse_port(struct slice port, struct addr_url *url)
{
    char text[6];
    if (port.size == 0)
        return "the port is empty";
    if (!copy_text(port, text, sizeof text) || !is_all_digits(text))
        return "the port must be a number from 0 to 65535";
    uint32_t number = 0;
    for (const char *c = text; *c; c++)
        number = number * 10 + (uint32_t)(*c - '0');
    if (number > UINT16_MAX)
        return "the port must be a number from 0 to 65535";
    url->port = (uint16_t)number;
    return NULL;
}

static const char *parse_host_and_port(struct slice text, struct addr_url *url)
{
    bool in_brackets = text.size > 0 && text.data[0] == '[';
    struct slice host, port;
    if (in_brackets) {
        const uint8_t *end = memchr(text.data, ']', text.size);
        if (!end)
            return "missing ']' after the IPv6 address";
        host = slice_of(text.data + 1, (size_t)(end - text.data) - 1);
        port = slice_of(end + 1, text.size - host.size - 2);
    } else {
        const uint8_t *colon = text.size > 0 ? memrchr(text.data, ':', text.size) : NULL;
        size_t host_size = colon ? (size_t)(colon - text.data) : text.size;
        host = slice_of(text.data, host_size);
        port = slice_of(text.data + host_size, text.size - host_size);
    }
    if (port.size == 0 || port.data[0] != ':')
        return "the URL must include a port: http://host:2379";
    const char *why = parse_host(host, in_brackets, url);
    return why ? why : parse_port(slice_of(port.data + 1, port.size - 1), url);
}

static const char *parse_path(struct slice path, struct addr_url *url)
{
    enum { PATH_BYTES_MAX = sizeof(((struct sockaddr_un *)0)->sun_path) };
    if (path.size == 0)
        return "the URL has no socket path";
    return copy_text(path, url->host, PATH_BYTES_MAX)
               ? NULL
               : "the socket path is longer than 107 bytes or contains a NUL byte";
}

/* Accepts and rejects the same forms as etcd (pkg/types/urls.go). */
static const char *parse(struct slice text, struct addr_url *url)
{
    const char *why = take_scheme(&text, url);
    if (why || url->is_unix)
        return why ? why : parse_path(text, url);
    for (size_t i = 0; i < text.size; i++) {
        if (memchr("/?#", text.data[i], 3))
            return "the URL must not contain a path, query or fragment";
        if (text.data[i] == '@')
            return "the URL must not contain a user name";
    }
    return parse_host_and_port(text, url);
}

bool addr_parse_url(struct slice text, struct addr_url *ret_url, const char **ret_why)
{
    struct addr_url url = { 0 };
    const char *why = parse(text, &url);
    if (why) {
        *ret_why = why;
        return false;
    }
    *ret_url = url;
    return true;
}

/* Appends the first address of this family at or after *at, if there is one, and moves past it. */
static void family_take(const struct addrinfo **at, int family, struct addr_list *list)
{
    while (*at && (*at)->ai_family != family)
        *at = (*at)->ai_next;
    if (!*at || list->count == ADDR_LIST_MAX)
        return;
    struct io_addr *addr = &list->addrs[list->count++];
    ASSERT((*at)->ai_addrlen <= sizeof addr->sa);
    *addr = (struct io_addr){ .sa_size = (*at)->ai_addrlen };
    memcpy(&addr->sa, (*at)->ai_addr, (*at)->ai_addrlen);
    *at = (*at)->ai_next;
}

bool addr_of_path(const char *path, struct io_addr *ret_addr)
{
    struct sockaddr_un local = { .sun_family = AF_UNIX };
    if (strlen(path) >= sizeof local.sun_path)
        return false;
    memcpy(local.sun_path, path, strlen(path));
    *ret_addr = (struct io_addr){ .sa_size = sizeof local };
    memcpy(&ret_addr->sa, &local, sizeof local);
    return true;
}

int addr_resolve_all(const struct addr_url *url, struct addr_list *ret_list)
{
    ret_list->count = 0;
    if (url->is_unix) {
        bool fits = addr_of_path(url->host, &ret_list->addrs[ret_list->count++]);
        ASSERT(fits); /* checked by addr_parse_url */
        return 0;
    }
    char port[8];
    snprintf(port, sizeof port, "%u", url->port);
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV };
    struct addrinfo *found = NULL;
    int err = getaddrinfo(url->host, port, &hints, &found);
    if (err != 0)
        return err;
    for (const struct addrinfo *v4 = found, *v6 = found;
         (v4 || v6) && ret_list->count < ADDR_LIST_MAX;) {
        family_take(&v4, AF_INET, ret_list);
        family_take(&v6, AF_INET6, ret_list);
    }
    freeaddrinfo(found);
    return ret_list->count > 0 ? 0 : EAI_FAMILY;
}

int addr_resolve(const struct addr_url *url, struct io_addr *ret_addr)
{
    struct addr_list list;
    int err = addr_resolve_all(url, &list);
    if (err == 0)
        *ret_addr = list.addrs[0];
    return err;
}

uint16_t addr_port(const struct io_addr *addr)
{
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
    if (addr->sa.ss_family == AF_INET) {
        memcpy(&ipv4, &addr->sa, sizeof ipv4);
        return ntohs(ipv4.sin_port);
    }
    if (addr->sa.ss_family == AF_INET6) {
        memcpy(&ipv6, &addr->sa, sizeof ipv6);
        return ntohs(ipv6.sin6_port);
    }
    return 0;
}

bool addr_is_loopback(const struct io_addr *addr)
{
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
    memcpy(&ipv4, &addr->sa, sizeof ipv4);
    memcpy(&ipv6, &addr->sa, sizeof ipv6);
    if (addr->sa.ss_family == AF_INET)
        return ntohl(ipv4.sin_addr.s_addr) >> 24 == 127;
    if (addr->sa.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&ipv6.sin6_addr))
        return ipv6.sin6_addr.s6_addr[12] == 127;
    if (addr->sa.ss_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(&ipv6.sin6_addr);
    return addr->sa.ss_family == AF_UNIX;
}

static struct addr_source source_make(uint8_t family, const void *id, size_t size)
{
    struct addr_source source = { { family } };
    memcpy(source.bytes + 1, id, size);
    return source;
}

struct addr_source addr_source_of(const struct io_remote *remote)
{
    enum { IPV4_BYTES = 4, IPV6_PREFIX_BYTES = 8, AT_MAPPED_IPV4 = 12 };
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
    memcpy(&ipv4, &remote->addr.sa, sizeof ipv4);
    memcpy(&ipv6, &remote->addr.sa, sizeof ipv6);
    int family = remote->addr.sa_size > 0 ? remote->addr.sa.ss_family : AF_UNSPEC;
    if (remote->has_uid)
        return source_make(AF_UNIX, &remote->uid, sizeof remote->uid);
    if (family == AF_INET)
        return source_make(AF_INET, &ipv4.sin_addr, IPV4_BYTES);
    if (family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&ipv6.sin6_addr))
        return source_make(AF_INET, ipv6.sin6_addr.s6_addr + AT_MAPPED_IPV4, IPV4_BYTES);
    if (family == AF_INET6)
        return source_make(AF_INET6, ipv6.sin6_addr.s6_addr, IPV6_PREFIX_BYTES);
    return (struct addr_source){ { AF_UNSPEC } };
}

struct addr_host addr_host_of(const struct io_remote *remote)
{
    struct addr_host host = { .source = addr_source_of(remote) };
    struct sockaddr_in6 ipv6;
    memcpy(&ipv6, &remote->addr.sa, sizeof ipv6);
    if (host.source.bytes[0] == AF_INET6)
        memcpy(host.interface_id, ipv6.sin6_addr.s6_addr + 8, sizeof host.interface_id);
    return host;
}

char *addr_host_format(const struct addr_host *host, char text[static ADDR_HOST_TEXT_BYTES])
{
    int family = host->source.bytes[0];
    uint8_t address[16];
    uint32_t uid;
    memcpy(address, host->source.bytes + 1, 8);
    memcpy(address + 8, host->interface_id, 8);
    memcpy(&uid, address, sizeof uid);
    if (family == AF_UNIX)
        snprintf(text, ADDR_HOST_TEXT_BYTES, "uid %u", uid);
    else if (!inet_ntop(family, address, text, ADDR_HOST_TEXT_BYTES))
        snprintf(text, ADDR_HOST_TEXT_BYTES, "unknown address");
    return text;
}

char *addr_format(const struct io_addr *addr, char text[ADDR_TEXT_BYTES_MAX])
{
    if (addr->sa.ss_family == AF_UNIX) {
        struct sockaddr_un local;
        memcpy(&local, &addr->sa, sizeof local);
        snprintf(text, ADDR_TEXT_BYTES_MAX, "%.*s", (int)sizeof local.sun_path, local.sun_path);
        return text;
    }
    char host[NI_MAXHOST];
    if (getnameinfo((const struct sockaddr *)&addr->sa, addr->sa_size, host, sizeof host, NULL, 0,
                    NI_NUMERICHOST) != 0) {
        snprintf(text, ADDR_TEXT_BYTES_MAX, "unknown address");
        return text;
    }
    bool is_ipv6 = addr->sa.ss_family == AF_INET6;
    snprintf(text, ADDR_TEXT_BYTES_MAX, is_ipv6 ? "[%.255s]:%u" : "%.255s:%u", host,
             addr_port(addr));
    return text;
}
