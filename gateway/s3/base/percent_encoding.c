#include "gateway/s3/base/percent_encoding.h"

#include <string.h>

#include "net/text/ascii.h"

void s3_append_encoded(struct text_buffer *t, const char *text, const char *kept)
{
    const char *plain = text;

    for (; *text != '\0'; text++) {
        char c = *text, escape[3];
        if (ascii_is_alnum(c) || c == '-' || c == '.' || c == '_' || c == '~' || strchr(kept, c) != NULL)
            continue;
        text_append(t, bytes_of(plain, (size_t)(text - plain)));
        ascii_put_percent(escape, c);
        text_append(t, bytes_of(escape, sizeof escape));
        plain = text + 1;
    }
    text_append(t, bytes_of(plain, (size_t)(text - plain)));
}
