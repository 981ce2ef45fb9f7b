/* Addresses as text and as socket addresses. */
#include "net/addr.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/name_cache.h"
#include "net/text/ascii.h"

static bool parse_port(struct bytes text, uint16_t *out)
{
    uint64_t v;
    if (text.n > 5 || !bytes_u64(text, &v) || v == 0 || v > UINT16_MAX)
        return false;
    *out = (uint16_t)v;
    return true;
}

static bool host_is_name(struct bytes host)
{
    for (size_t i = 0; i < host.n; i++) {
        char c = host.p[i];
        if (!ascii_is_alnum(c) && c != '-' && c != '.' && c != '_')
            return false;
    }
    return host.n > 0;
}

/* Splits off the host; what is left in *rest starts behind its colon. */
static bool take_host(struct bytes *rest, char host[ADDR_HOST_MAX + 1])
{
    struct in6_addr v6;
    struct bytes h = *rest;
    bool bracket = rest->n > 0 && rest->p[0] == '[';
    const char *end = rest->n > 0 ? memchr(rest->p, bracket ? ']' : ':', rest->n) : NULL;

    if (end == NULL)
        return false;
    h.n = (size_t)(end - h.p);
    *rest = bytes_of(end + 1, rest->n - h.n - 1);
    if (bracket) {
        h = bytes_of(h.p + 1, h.n - 1);
        if (rest->n == 0 || rest->p[0] != ':')
            return false;
        *rest = bytes_of(rest->p + 1, rest->n - 1);
    }
    if (h.n > ADDR_HOST_MAX)
        return false;
    if (h.n > 0)
        memcpy(host, h.p, h.n);
    host[h.n] = '\0';
    return bracket ? memchr(host, '\0', h.n) == NULL && inet_pton(AF_INET6, host, &v6) == 1 : host_is_name(h);
}

int addr_parse(struct bytes text, struct addr *out)
{
    struct addr a = {.port = 0};
    struct bytes rest = text, port;

    if (!take_host(&rest, a.host))
        return DFS_EINVAL;
    bool has_grpc = rest.n > 0 && memchr(rest.p, '.', rest.n) != NULL;
    if (!bytes_split(&rest, '.', &port) || !parse_port(port, &a.port))
        return DFS_EINVAL;
    if (has_grpc) {
        if (!parse_port(rest, &a.grpc_port))
            return DFS_EINVAL;
    } else if (a.port <= UINT16_MAX - ADDR_GRPC_PORT_STEP) {
        a.grpc_port = (uint16_t)(a.port + ADDR_GRPC_PORT_STEP);
    }
    *out = a;
    return 0;
}

/* Takes the next of the addresses from *list; false at its end. */
static bool next_host(struct bytes *list, char host[ADDR_HOST_MAX + 1])
{
    struct bytes h;
    if (!bytes_split(list, ',', &h) || h.n > ADDR_HOST_MAX)
        return false;
    if (h.n > 0)
        memcpy(host, h.p, h.n);
    host[h.n] = '\0';
    return true;
}

static size_t scheme_length(struct bytes text)
{
    return bytes_has_iprefix(text, BYTES_LIT("http://")) ? 7 : bytes_has_iprefix(text, BYTES_LIT("https://")) ? 8 : 0;
}

bool addr_is_public(struct bytes text)
{
    size_t at = scheme_length(text);

    if (text.n > 1 && text.p[0] == '/') /* a path; "//" would begin a host */
        at = 1;
    if (at == text.n || (!ascii_is_alnum(text.p[at]) && text.p[at] != '['))
        return false;
    for (size_t i = at; i < text.n; i++)
        if (!ascii_is_alnum(text.p[i]) && (text.p[i] == '\0' || strchr("-._~:/[]%", text.p[i]) == NULL))
            return false;
    return true;
}

const char *addr_name(const struct addr *a)
{
    return a->name[0] != '\0' ? a->name : a->host;
}

static const char *own_scheme = "http://";

void addr_use_https(void)
{
    own_scheme = "https://";
}

const char *addr_for_redirect(const char *public_url, const char *url)
{
    return public_url[0] != '\0' && public_url[0] != '/' ? public_url : url;
}

const char *addr_scheme(const char *public_url)
{
    return scheme_length(bytes_str(public_url)) != 0 ? "" : own_scheme;
}

size_t addr_join(struct bytes host, uint32_t port, char out[ADDR_TEXT_MAX])
{
    bool v6 = memchr(host.p, ':', host.n) != NULL;
    return (size_t)snprintf(out, ADDR_TEXT_MAX, v6 ? "[%.*s]:%u" : "%.*s:%u", BYTES_SHOWN(host, ADDR_HOST_MAX), port);
}

size_t addr_format(const struct addr *a, char out[ADDR_TEXT_MAX])
{
    return addr_join(bytes_of(a->host, strcspn(a->host, ",")), a->port, out);
}

socklen_t addr_socket_len(const union addr_socket *s)
{
    return s->any.sa_family == AF_INET6 ? sizeof s->v6 : sizeof s->v4;
}

static bool to_socket(const char *host, uint16_t port, union addr_socket *out)
{
    memset(out, 0, sizeof *out);
    if (inet_pton(AF_INET, host, &out->v4.sin_addr) == 1) {
        out->v4.sin_family = AF_INET;
        out->v4.sin_port = htons(port);
        return true;
    }
    if (inet_pton(AF_INET6, host, &out->v6.sin6_addr) == 1) {
        out->v6.sin6_family = AF_INET6;
        out->v6.sin6_port = htons(port);
        return true;
    }
    return false;
}

static int to_sockets(const char *hosts, uint16_t port, struct addr_sockets *out)
{
    struct bytes rest = bytes_str(hosts);
    char host[ADDR_HOST_MAX + 1];
    uint32_t n = 0;

    while (n < ADDR_SOCKETS_MAX && next_host(&rest, host))
        if (!to_socket(host, port, &out->v[n++]))
            return DFS_EINVAL;
    out->count = n;
    out->first = 0;
    return n > 0 ? 0 : DFS_EINVAL;
}

int addr_sockets(const struct addr *a, bool grpc, struct addr_sockets *out)
{
    uint16_t port = grpc ? a->grpc_port : a->port;
    return port == 0 ? DFS_EINVAL : to_sockets(a->host, port, out);
}

int addr_numeric(const char *host, uint16_t port, struct sockaddr_storage *out, socklen_t *len)
{
    struct addr_sockets all;
    int rc = to_sockets(host, port, &all);

    if (rc != 0)
        return rc;
    *len = addr_socket_len(&all.v[0]);
    memset(out, 0, sizeof *out);
    memcpy(out, &all.v[0], *len);
    return 0;
}

/* Whether the list of n bytes has the host already: a hosts file may give one twice. */
static bool listed(const char *list, size_t n, struct bytes host)
{
    struct bytes rest = bytes_of(list, n), one;
    while (bytes_split(&rest, ',', &one))
        if (bytes_eq(one, host))
            return true;
    return false;
}

bool addr_same_host(const char *a, const char *b)
{
    struct bytes rest = bytes_str(a), one;

    if (strcmp(a, b) == 0)
        return true;
    if (strlen(a) != strlen(b) || strchr(a, ',') == NULL)
        return false;
    while (bytes_split(&rest, ',', &one))
        if (!listed(b, strlen(b), one))
            return false;
    return true;
}

static size_t list_hosts(const struct addrinfo *list, char out[ADDR_HOST_MAX + 1])
{
    size_t n = 0;
    uint32_t count = 0;

    for (const struct addrinfo *i = list; i != NULL && count < ADDR_SOCKETS_MAX; i = i->ai_next) {
        char host[NI_MAXHOST];
        union addr_socket dummy;
        if (getnameinfo(i->ai_addr, i->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST) != 0 ||
            !to_socket(host, 0, &dummy) || listed(out, n, bytes_str(host)))
            continue;
        int more = snprintf(out + n, ADDR_HOST_MAX + 1 - n, "%s%s", n > 0 ? "," : "", host);
        if (more < 0 || (size_t)more > ADDR_HOST_MAX - n)
            break;
        n += (size_t)more;
        count++;
    }
    return n;
}

int addr_query(const char *name, char hosts[ADDR_HOST_MAX + 1])
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    int gai = getaddrinfo(name, NULL, &hints, &list);

    if (gai == EAI_SYSTEM || gai == EAI_FAIL)
        return DFS_EIO;
    if (gai != 0)
        return gai == EAI_AGAIN ? DFS_EAGAIN : gai == EAI_MEMORY ? DFS_ENOMEM : DFS_ENOTFOUND;
    size_t n = list_hosts(list, hosts);
    freeaddrinfo(list);
    hosts[n] = '\0'; /* an address that did not fit may have left its first bytes */
    return n > 0 ? 0 : DFS_ENOTFOUND;
}

static int look_up(struct addr *a, enum name_wait wait)
{
    struct addr_sockets dummy;
    char hosts[ADDR_HOST_MAX + 1];

    if (to_sockets(a->host, 0, &dummy) == 0)
        return 0;
    int rc = name_cache_look_up(a->host, wait, hosts);
    if (rc != 0)
        return rc;
    memcpy(a->name, a->host, sizeof a->name);
    memcpy(a->host, hosts, strlen(hosts) + 1);
    return 0;
}

int addr_look_up(struct addr *a)
{
    return look_up(a, NAME_WAIT_FULLY);
}

int addr_look_up_briefly(struct addr *a)
{
    return look_up(a, NAME_WAIT_BRIEFLY);
}

int addr_resolve(const struct addr *a, bool grpc, struct sockaddr_storage *out, socklen_t *len)
{
    uint16_t port = grpc ? a->grpc_port : a->port;
    struct addr numeric = *a;

    if (port == 0)
        return DFS_EINVAL;
    int rc = addr_look_up(&numeric);
    return rc != 0 ? rc : addr_numeric(numeric.host, port, out, len);
}

bool addr_is_any(const struct sockaddr *a)
{
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)(const void *)a)->sin6_addr;
    static const struct in6_addr zero;

    if (a->sa_family == AF_INET)
        return ((const struct sockaddr_in *)(const void *)a)->sin_addr.s_addr == INADDR_ANY;
    return memcmp(v6, &zero, sizeof zero) == 0 || (IN6_IS_ADDR_V4MAPPED(v6) && memcmp(&v6->s6_addr[12], &zero, 4) == 0);
}

bool addr_text_is_loopback(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;

    if (inet_pton(AF_INET, host, &v4) == 1)
        return ntohl(v4.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    if (inet_pton(AF_INET6, host, &v6) == 1)
        return IN6_IS_ADDR_LOOPBACK(&v6) || (IN6_IS_ADDR_V4MAPPED(&v6) && v6.s6_addr[12] == IN_LOOPBACKNET);
    return strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0;
}

bool addr_text_is_any(const char *host)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    struct addrinfo *list = NULL;
    size_t n = strlen(host);
    bool bracket = n > 1 && host[0] == '[' && host[n - 1] == ']';
    char text[ADDR_HOST_MAX + 1];

    if (n == 0 || n > ADDR_HOST_MAX)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)(bracket ? n - 2 : n), bracket ? host + 1 : host);
    if (getaddrinfo(text, NULL, &hints, &list) != 0)
        return false;
    bool any = addr_is_any(list->ai_addr);
    freeaddrinfo(list);
    return any;
}

int addr_list_each(struct bytes list, int (*fn)(struct bytes entry, void *arg), void *arg)
{
    struct bytes rest = list, entry;
    while (bytes_split(&rest, ',', &entry)) {
        entry = bytes_trim(entry);
        if (entry.n == 0)
            continue;
        int rc = fn(entry, arg);
        if (rc != 0)
            return rc;
    }
    return 0;
}
