/* Reads the headers in which proxies describe their clients.  Each proxy appends to the lists, and the client controls their
 * beginnings, so they are read from the right, and only as far as they name trusted proxies. */
#include "gateway/s3/base/sender.h"

#include <arpa/inet.h>

#include "needle/check.h"
#include "net/text/ascii.h"

#define HOPS_MAX 16u

static const char *const client_headers[SENDER_ADDRESSES_MAX] = {"forwarded", "x-forwarded-for", "x-real-ip"};
static const union addr_socket no_address = {.v6 = {.sin6_family = AF_UNSPEC}};

/* The elements of all headers of one name, from the last to the first. */
struct elements {
    const struct http_head *head;
    struct bytes name;
    uint32_t unread_headers;
    struct bytes rest;
};

static struct elements elements_of(const struct http_head *head, const char *name)
{
    return (struct elements){.head = head, .name = bytes_str(name), .unread_headers = head->header_count};
}

/* Removes the last item from a list, and returns it.  A separator inside quotes does not count, because a proxy quotes text that
 * the client has chosen, such as its Host.  A quote that the client has left open is further left, so it hides nothing. */
static struct bytes take_last(struct bytes *list, char separator)
{
    bool is_quoted = false;
    size_t start = list->n;

    for (; start > 0 && (is_quoted || list->p[start - 1] != separator); start--)
        if (list->p[start - 1] == '"')
            is_quoted = !is_quoted || (start > 1 && list->p[start - 2] == '\\');
    struct bytes item = bytes_trim(bytes_of(list->p + start, list->n - start));
    list->n = start > 0 ? start - 1 : 0;
    return item;
}

static bool previous_element(struct elements *e, struct bytes *element)
{
    while (e->rest.n == 0) {
        if (e->unread_headers == 0)
            return false;
        const struct http_header *h = &e->head->headers[--e->unread_headers];
        if (bytes_ieq(h->name, e->name))
            e->rest = h->value;
    }
    *element = take_last(&e->rest, ',');
    return true;
}

/* A parameter of an element of Forwarded (RFC 7239), without its quotes. */
static struct bytes parameter_of(struct bytes element, const char *wanted)
{
    struct bytes found = BYTES_NONE, name;

    while (element.n != 0) {
        struct bytes value = take_last(&element, ';');
        if (bytes_split(&value, '=', &name) && bytes_ieq(bytes_trim(name), bytes_str(wanted)))
            found = value;
    }
    return found.n >= 2 && found.p[0] == '"' ? bytes_of(found.p + 1, found.n - 2) : found;
}

/* ---- addresses ---- */

static union addr_socket without_port(const struct sockaddr *address)
{
    const union addr_socket *in = (const union addr_socket *)(const void *)address;
    union addr_socket out = {.v6 = {.sin6_family = AF_INET}};

    if (address->sa_family == AF_INET)
        out.v4.sin_addr = in->v4.sin_addr;
    else if (IN6_IS_ADDR_V4MAPPED(&in->v6.sin6_addr))
        memcpy(&out.v4.sin_addr, in->v6.sin6_addr.s6_addr + 12, sizeof out.v4.sin_addr);
    else
        out.v6 = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_addr = in->v6.sin6_addr};
    return out;
}

/* "192.0.2.1", "192.0.2.1:80", "2001:db8::1" or "[2001:db8::1]:80". */
static bool parse_address(struct bytes text, union addr_socket *out)
{
    char copy[INET6_ADDRSTRLEN + sizeof "[]:65535"] = "", *host = copy;
    union addr_socket parsed = {0};

    if (text.n == 0 || text.n >= sizeof copy)
        return false;
    memcpy(copy, text.p, text.n);
    if (copy[0] == '[')
        *strchrnul(++host, ']') = '\0';
    else if (strchr(copy, ':') == strrchr(copy, ':'))
        *strchrnul(copy, ':') = '\0';
    if (inet_pton(AF_INET, host, &parsed.v4.sin_addr) == 1)
        parsed.any.sa_family = AF_INET;
    else if (inet_pton(AF_INET6, host, &parsed.v6.sin6_addr) == 1)
        parsed.any.sa_family = AF_INET6;
    else
        return false;
    *out = without_port(&parsed.any);
    return true;
}

static bool is_loopback(const union addr_socket *a)
{
    if (a->any.sa_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr);
    return a->any.sa_family == AF_INET && ntohl(a->v4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

static bool is_trusted(const struct whitelist *proxies, const union addr_socket *a)
{
    return proxies->n != 0 && whitelist_allows(proxies, &a->any);
}

/* The hop at which a header's chain of trusted proxies begins. */
struct hop {
    bool has_address;
    union addr_socket address;
    struct bytes element;
};

/* False: the element names no client. */
static bool read_client(const struct elements *list, struct bytes element, union addr_socket *out)
{
    struct bytes client = bytes_eq(list->name, BYTES_LIT("forwarded")) ? parameter_of(element, "for") : element;

    if (client.p != NULL && !parse_address(client, out))
        *out = no_address;
    return client.p != NULL;
}

static struct hop first_hop(const struct http_head *head, const char *name, const struct whitelist *proxies)
{
    struct elements list = elements_of(head, name);
    struct hop hop = {0};

    for (uint32_t i = 0; i < HOPS_MAX && previous_element(&list, &hop.element); i++) {
        if (!read_client(&list, hop.element, &hop.address))
            break;
        hop.has_address = true;
        if (!is_trusted(proxies, &hop.address))
            break;
    }
    return hop;
}

static void add_address(struct sender *s, const union addr_socket *a)
{
    for (uint32_t i = 0; i < s->address_count; i++)
        if (memcmp(&s->addresses[i].v6, &a->v6, sizeof a->v6) == 0)
            return;
    s->addresses[s->address_count++] = *a;
}

/* Behind two proxies, X-Real-IP may name the outer one.  So the address of a proxy counts only if no header names a client. */
static void add_hops(struct sender *s, const struct hop hops[SENDER_ADDRESSES_MAX], const struct whitelist *proxies)
{
    for (uint32_t i = 0; i < SENDER_ADDRESSES_MAX; i++)
        if (hops[i].has_address && !is_trusted(proxies, &hops[i].address))
            add_address(s, &hops[i].address);
    for (uint32_t i = 0; i < SENDER_ADDRESSES_MAX && s->address_count == 0; i++)
        if (hops[i].has_address)
            add_address(s, &hops[i].address);
}

/* ---- the sender ---- */

/* Returns false if no header names a scheme. */
static bool read_scheme(struct sender *s, const struct http_head *head, struct bytes scheme)
{
    struct elements list = elements_of(head, "x-forwarded-proto");

    if (scheme.n == 0 && !previous_element(&list, &scheme))
        return false;
    do
        s->is_secure = bytes_ieq(scheme, BYTES_LIT("https"));
    while (s->is_secure && previous_element(&list, &scheme));
    return true;
}

static struct bytes first_element(const struct http_head *head, const char *name)
{
    struct bytes list = http_header_get(head, name), first;

    return bytes_split(&list, ',', &first) ? bytes_trim(first) : BYTES_NONE;
}

static void read_host(struct sender *s, const struct http_head *head, struct bytes host)
{
    uint64_t port;

    if (host.n == 0)
        host = first_element(head, "x-forwarded-host");
    if (host.n != 0)
        s->host = host;
    if (bytes_u64(first_element(head, "x-forwarded-port"), &port) && port <= UINT16_MAX)
        s->port = (uint16_t)port;
}

void sender_read(struct sender *s, const struct http_head *head, const struct sockaddr *peer, bool is_tls,
                 const struct whitelist *proxies)
{
    const union addr_socket direct = without_port(peer);
    bool has_scheme = false;

    *s = (struct sender){.is_proxied = is_trusted(proxies, &direct), .is_secure = is_tls, .host = http_header_get(head, "host")};
    if (s->is_proxied) {
        struct hop hops[SENDER_ADDRESSES_MAX];

        for (uint32_t i = 0; i < SENDER_ADDRESSES_MAX; i++)
            hops[i] = first_hop(head, client_headers[i], proxies);
        add_hops(s, hops, proxies);
        has_scheme = read_scheme(s, head, parameter_of(hops[0].element, "proto"));
        read_host(s, head, parameter_of(hops[0].element, "host"));
    }
    /* A proxy that reports only the scheme has a client that may be anywhere. */
    s->is_local = is_loopback(&direct) && (s->address_count != 0 || !has_scheme);
    if (s->address_count == 0)
        add_address(s, &direct);
    for (uint32_t i = 0; i < s->address_count; i++)
        s->is_local &= is_loopback(&s->addresses[i]);
}

/* Any hop may be one more proxy, so all of them count. */
uint32_t sender_claims(const struct sender *s, const struct http_head *head, union addr_socket out[SENDER_CLAIMS_MAX])
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SENDER_ADDRESSES_MAX && !s->is_proxied; i++) {
        struct elements list = elements_of(head, client_headers[i]);
        struct bytes element;

        for (uint32_t hop = 0; hop < SENDER_CLAIMED_HOPS && previous_element(&list, &element); hop++)
            count += read_client(&list, element, &out[count]);
        if (previous_element(&list, &element))
            out[count++] = no_address;
    }
    return count;
}

struct bytes sender_port_suffix(const struct sender *s)
{
    struct bytes host = s->host;
    const char *colon = host.n != 0 && host.p[host.n - 1] != ']' ? memrchr(host.p, ':', host.n) : NULL;

    return colon != NULL ? bytes_of(colon, (size_t)(host.p + host.n - colon)) : BYTES_NONE;
}

const char *sender_format(const struct sender *s, char out[SENDER_TEXT_MAX])
{
    char *end = out;

    for (const union addr_socket *a = s->addresses; a < s->addresses + s->address_count; a++) {
        const void *bytes = a->any.sa_family == AF_INET6 ? (const void *)&a->v6.sin6_addr : &a->v4.sin_addr;

        if (end != out)
            *end++ = ',';
        if (inet_ntop(a->any.sa_family, bytes, end, INET6_ADDRSTRLEN) == NULL)
            memcpy(end, "unknown", sizeof "unknown");
        end += strlen(end);
    }
    return out;
}
