/* Splits the lists of those headers from the right, where the nearest proxy has written, and reads the addresses in them. */
#include "net/http/forwarded.h"

#include <arpa/inet.h>

#include "net/http/http_parse.h"
#include "net/text/ascii.h"

const char *const forwarded_headers[FORWARDED_HEADERS] = {"forwarded", "x-forwarded-for", "x-real-ip"};

static const union addr_socket no_address = {.v6 = {.sin6_family = AF_UNSPEC}};

/* A separator inside quotes does not count, because a proxy quotes text that the client has chosen, such as its Host.  A quote that
 * the client has left open is further left, so it hides nothing. */
struct bytes forwarded_take_last(struct bytes *list, char separator)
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

struct bytes forwarded_parameter(struct bytes element, const char *wanted)
{
    struct bytes found = BYTES_NONE, name;

    while (element.n != 0) {
        struct bytes value = forwarded_take_last(&element, ';');
        if (bytes_split(&value, '=', &name) && bytes_ieq(bytes_trim(name), bytes_str(wanted)))
            found = value;
    }
    return found.n >= 2 && found.p[0] == '"' ? bytes_of(found.p + 1, found.n - 2) : found;
}

union addr_socket forwarded_address(const struct sockaddr *address)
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
    *out = forwarded_address(&parsed.any);
    return true;
}

const char *forwarded_format(const union addr_socket *a, char out[INET6_ADDRSTRLEN])
{
    const void *bytes = a->any.sa_family == AF_INET6 ? (const void *)&a->v6.sin6_addr : &a->v4.sin_addr;

    return inet_ntop(a->any.sa_family, bytes, out, INET6_ADDRSTRLEN) ?: memcpy(out, "unknown", sizeof "unknown");
}

bool forwarded_read_client(struct bytes name, struct bytes element, union addr_socket *out)
{
    struct bytes client = bytes_ieq(name, BYTES_LIT("forwarded")) ? forwarded_parameter(element, "for") : element;

    if (client.p != NULL && !parse_address(client, out))
        *out = no_address;
    return client.p != NULL;
}

static bool names_clients(struct bytes name)
{
    for (uint32_t i = 0; i < FORWARDED_HEADERS; i++)
        if (bytes_ieq(name, bytes_str(forwarded_headers[i])))
            return true;
    return false;
}

void forwarded_add(struct forwarded *f, struct bytes name, struct bytes value)
{
    if (!names_clients(name))
        return;
    for (uint32_t hop = 0; hop < FORWARDED_HOPS && value.n != 0 && f->count < FORWARDED_MAX; hop++)
        f->count += forwarded_read_client(name, forwarded_take_last(&value, ','), &f->clients[f->count]);
    if (value.n == 0)
        return;
    f->count += f->count < FORWARDED_MAX;
    f->clients[f->count - 1] = no_address;
}

struct forwarded forwarded_of(const struct http_head *head)
{
    struct forwarded f;

    f.count = 0;
    for (uint32_t i = 0; i < head->header_count; i++)
        forwarded_add(&f, head->headers[i].name, head->headers[i].value);
    return f;
}
