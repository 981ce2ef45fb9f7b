/* Names of collections as text. */
#include "needle/collection.h"

#include <string.h>

#include "needle/err.h"
#include "needle/utf8.h"

/* Length of the UTF-8 character at p; 0 when there is no valid one or it is a control character.  n > 0. */
static size_t character(const unsigned char *p, size_t n)
{
    size_t len = utf8_length(p, n);

    return p[0] < ' ' || p[0] == 0x7f || (len == 2 && p[0] == 0xc2 && p[1] < 0xa0) ? 0 : len;
}

int collection_name_text(struct bytes name, char out[COLLECTION_NAME_MAX + 1])
{
    static const char hex[] = "0123456789ABCDEF";
    const unsigned char *p = (const unsigned char *)name.p;
    char text[COLLECTION_NAME_MAX + 1];
    size_t n = 0;

    for (size_t i = 0; i < name.n;) {
        size_t len = character(p + i, name.n - i), bytes = len == 0 ? 3 : len;

        if (p[i] == '/' || p[i] == '\0')
            return DFS_EINVAL;
        if (n + bytes > COLLECTION_NAME_MAX)
            return DFS_ETOOBIG;
        if (len == 0) {
            const char escaped[3] = {'%', hex[p[i] >> 4], hex[p[i] & 15]};

            memcpy(text + n, escaped, sizeof escaped);
            len = 1;
        } else {
            memcpy(text + n, p + i, len);
        }
        n += bytes;
        i += len;
    }
    memcpy(out, text, n);
    out[n] = '\0';
    return 0;
}

bool collection_name_is(struct bytes name, const char *text)
{
    char own[COLLECTION_NAME_MAX + 1];

    return bytes_eq(name, bytes_str(text)) || (collection_name_text(name, own) == 0 && strcmp(own, text) == 0);
}
