#include "net/address_forms.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "net/text/ascii.h"

struct completion {
    FILE *out;
    uint16_t default_port;
    bool has_changed;
};

struct bytes address_authority(struct bytes text)
{
    static const char *const schemes[] = {"http://", "https://", "nbd://"};

    for (size_t i = 0; i < ARRAY_LEN(schemes); i++) {
        struct bytes scheme = bytes_str(schemes[i]);

        if (!bytes_has_iprefix(text, scheme))
            continue;
        struct bytes authority = bytes_of(text.p + scheme.n, text.n - scheme.n);

        if (authority.n > 0 && authority.p[authority.n - 1] == '/')
            authority.n--;
        return authority;
    }
    return text;
}

static bool is_ipv6(struct bytes text)
{
    char copy[INET6_ADDRSTRLEN];
    struct in6_addr unused;

    if (text.n == 0 || text.n >= sizeof copy)
        return false;
    snprintf(copy, sizeof copy, "%.*s", (int)text.n, text.p);
    return inet_pton(AF_INET6, copy, &unused) == 1;
}

/* "fd00::1:9333" is an address, and also an address with a port. */
static bool is_ambiguous_ipv6(struct bytes text)
{
    uint64_t port;

    if (!is_ipv6(text))
        return false;
    const char *colon = memrchr(text.p, ':', text.n);
    size_t host_bytes = (size_t)(colon - text.p);

    return is_ipv6(bytes_of(text.p, host_bytes)) && bytes_u64(bytes_of(colon + 1, text.n - host_bytes - 1), &port);
}

static bool append_port(struct bytes host, uint16_t port, char out[ADDR_TEXT_MAX], struct addr *parsed)
{
    int length = snprintf(out, ADDR_TEXT_MAX, is_ipv6(host) ? "[%.*s]:%u" : "%.*s:%u", (int)host.n, host.p, port);

    return length < ADDR_TEXT_MAX && addr_parse(bytes_str(out), parsed) == 0;
}

bool address_split(struct bytes text, char host[ADDR_HOST_MAX + 1], uint16_t *port)
{
    struct bytes authority = address_authority(text);
    char with_port[ADDR_TEXT_MAX];
    struct addr parsed;
    uint64_t number;

    if (authority.n == 0 || authority.n >= ADDR_TEXT_MAX || authority.p[0] == '-' || bytes_u64(authority, &number))
        return false;
    bool has_port = addr_parse(authority, &parsed) == 0;

    if (!has_port && !append_port(authority, 1, with_port, &parsed))
        return false;
    memcpy(host, parsed.host, sizeof parsed.host);
    *port = has_port ? parsed.port : 0;
    return true;
}

bool address_complete(struct bytes text, uint16_t default_port, char out[ADDR_TEXT_MAX])
{
    struct bytes authority = address_authority(text);
    char host[ADDR_HOST_MAX + 1];
    struct addr parsed;
    uint16_t port;

    if (!address_split(text, host, &port) || is_ambiguous_ipv6(authority))
        return false;
    if (port == 0)
        return append_port(authority, default_port, out, &parsed);
    snprintf(out, ADDR_TEXT_MAX, "%.*s", (int)authority.n, authority.p);
    return true;
}

bool address_of_volume_server(struct bytes text, char out[ADDR_TEXT_MAX])
{
    struct addr parsed;

    if (!address_complete(text, DEFAULT_VOLUME_PORT, out) || addr_parse(bytes_str(out), &parsed) != 0)
        return false;
    addr_format(&parsed, out);
    return true;
}

static int complete_entry(struct bytes entry, void *completion)
{
    struct completion *c = completion;
    char address[ADDR_TEXT_MAX];
    struct bytes result = entry;

    if (!bytes_eq(entry, BYTES_LIT("none")) && address_complete(entry, c->default_port, address))
        result = bytes_str(address);
    c->has_changed |= !bytes_eq(result, entry);
    fprintf(c->out, "%s%.*s", ftell(c->out) > 0 ? "," : "", (int)result.n, result.p);
    return 0;
}

char *address_list_complete(const char *list, uint16_t default_port)
{
    char *text = NULL;
    size_t length = 0;
    struct completion c = {.out = open_memstream(&text, &length), .default_port = default_port};

    if (c.out == NULL)
        return NULL;
    addr_list_each(bytes_str(list), complete_entry, &c);
    bool is_written = fclose(c.out) == 0;

    if (is_written && c.has_changed)
        return text;
    free(text);
    return is_written ? strdup(list) : NULL;
}

static int is_https(struct bytes entry, void *)
{
    return bytes_has_iprefix(entry, BYTES_LIT("https://"));
}

bool address_list_has_https(const char *list)
{
    return addr_list_each(bytes_str(list), is_https, NULL) != 0;
}
