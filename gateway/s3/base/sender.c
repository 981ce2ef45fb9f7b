/* Reads the headers in which proxies describe their clients.  Each proxy appends to the lists, and the client controls their
 * beginnings, so they are read from the right, and only as far as they name trusted proxies. */
#include "gateway/s3/base/sender.h"

#include <arpa/inet.h>

#include "needle/check.h"
#include "net/text/ascii.h"

#define HOPS_MAX 16u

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

static bool previous_element(struct elements *e, struct bytes *element)
{
    while (e->rest.n == 0) {
        if (e->unread_headers == 0)
            return false;
        const struct http_header *h = &e->head->headers[--e->unread_headers];
        if (bytes_ieq(h->name, e->name))
            e->rest = h->value;
    }
    *element = forwarded_take_last(&e->rest, ',');
    return true;
}

/* ---- addresses ---- */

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

static struct hop first_hop(const struct http_head *head, const char *name, const struct whitelist *proxies)
{
    struct elements list = elements_of(head, name);
    struct hop hop = {0};

    for (uint32_t i = 0; i < HOPS_MAX && previous_element(&list, &hop.element); i++) {
        if (!forwarded_read_client(list.name, hop.element, &hop.address))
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
    const union addr_socket direct = forwarded_address(peer);
    bool has_scheme = false;

    *s = (struct sender){.is_proxied = is_trusted(proxies, &direct), .is_secure = is_tls, .host = http_header_get(head, "host")};
    if (s->is_proxied) {
        struct hop hops[SENDER_ADDRESSES_MAX];

        for (uint32_t i = 0; i < SENDER_ADDRESSES_MAX; i++)
            hops[i] = first_hop(head, forwarded_headers[i], proxies);
        add_hops(s, hops, proxies);
        has_scheme = read_scheme(s, head, forwarded_parameter(hops[0].element, "proto"));
        read_host(s, head, forwarded_parameter(hops[0].element, "host"));
    }
    /* A proxy that reports only the scheme has a client that may be anywhere. */
    s->is_local = is_loopback(&direct) && (s->address_count != 0 || !has_scheme);
    if (s->address_count == 0)
        add_address(s, &direct);
    for (uint32_t i = 0; i < s->address_count; i++)
        s->is_local &= is_loopback(&s->addresses[i]);
}

struct forwarded sender_claims(const struct sender *s, const struct http_head *head)
{
    return s->is_proxied ? (struct forwarded){0} : forwarded_of(head);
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
        if (end != out)
            *end++ = ',';
        end += strlen(forwarded_format(a, end));
    }
    return out;
}
