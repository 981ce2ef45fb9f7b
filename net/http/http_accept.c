/* Accept-Encoding, as far as gzip is concerned (RFC 9110, 12.5.3). */
#include "net/http/http_util.h"
#include "net/text/ascii.h"

/* "q=0.5" -> 500; "q=1", no weight and nonsense -> 1000. */
static uint16_t weight(struct bytes params)
{
    struct bytes one;
    while (bytes_split(&params, ';', &one)) {
        one = bytes_trim(one);
        if (one.n < 3 || (one.p[0] | 0x20) != 'q' || one.p[1] != '=')
            continue;
        uint16_t q = one.p[2] == '0' ? 0 : 1000;
        for (size_t i = 4, step = 100; q < 1000 && i < one.n && step > 0 && ascii_is_digit(one.p[i]); i++, step /= 10)
            q = (uint16_t)(q + (size_t)(one.p[i] - '0') * step);
        return q;
    }
    return 1000;
}

void http_accept_add(struct http_accept *a, struct bytes value)
{
    struct bytes element, name;
    while (bytes_split(&value, ',', &element)) {
        if (!bytes_split(&element, ';', &name))
            continue;
        name = bytes_trim(name);
        struct http_accepted *to = bytes_ieq(name, BYTES_LIT("gzip")) || bytes_ieq(name, BYTES_LIT("x-gzip")) ? &a->gzip :
                                   bytes_ieq(name, BYTES_LIT("identity")) ? &a->identity :
                                   bytes_eq(name, BYTES_LIT("*")) ? &a->others : NULL;
        if (to != NULL)
            *to = (struct http_accepted){true, weight(element)};
    }
}

bool http_accept_gzip(const struct http_accept *a)
{
    bool plain_refused = a->identity.named ? a->identity.weight == 0 : a->others.named && a->others.weight == 0;
    uint16_t gzip = a->gzip.named ? a->gzip.weight : a->others.named && plain_refused ? a->others.weight : 0;
    return gzip > 0 && (!a->identity.named || gzip >= a->identity.weight);
}
