/* Turns freely chosen names into printable, bounded text. */
#include "needle/label.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/utf8.h"

#define CHECKSUM_SUFFIX_BYTES sizeof "~01234567"

/* C0, DEL and C1: terminals and log readers act on them. */
static bool is_control(const unsigned char *p)
{
    return p[0] < 0x20 || p[0] == 0x7f || (p[0] == 0xc2 && p[1] < 0xa0);
}

void label_text(struct bytes name, char *out, size_t cap)
{
    const unsigned char *p = (const unsigned char *)name.p;
    size_t n = 0, suffix_at = 0;

    CHECK(cap > CHECKSUM_SUFFIX_BYTES);
    for (size_t i = 0; i < name.n;) {
        size_t length = utf8_length(p + i, name.n - i);
        bool escape = length == 0 || is_control(p + i);

        if (n + CHECKSUM_SUFFIX_BYTES <= cap)
            suffix_at = n;
        if (n + (escape ? strlen("%XX") : length) >= cap) {
            snprintf(out + suffix_at, cap - suffix_at, "~%08x", crc32c(0, name.p, name.n));
            return;
        }
        if (escape) {
            n += (size_t)snprintf(out + n, cap - n, "%%%02x", p[i++]);
        } else {
            memcpy(out + n, p + i, length);
            n += length;
            i += length;
        }
    }
    out[n] = '\0';
}

void disk_type_name(struct bytes given, char out[DISK_TYPE_NAME_MAX + 1])
{
    label_text(given, out, DISK_TYPE_NAME_MAX + 1);
    for (char *c = out; *c != '\0'; c++)
        if (*c >= 'A' && *c <= 'Z')
            *c = (char)(*c - 'A' + 'a');
    if (strcmp(out, DISK_TYPE_DEFAULT_NAME) == 0)
        out[0] = '\0';
}
