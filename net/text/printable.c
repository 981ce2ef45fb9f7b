/* Decides which characters may reach a terminal. */
#include "net/text/printable.h"

#include <stdint.h>

#include "needle/utf8.h"

static bool is_printable(uint32_t c)
{
    bool is_control = c < 0x20 || (c >= 0x7f && c <= 0x9f);
    bool changes_layout = (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069);

    return !is_control && !changes_layout;
}

size_t printable_length(struct bytes text)
{
    const unsigned char *p = (const unsigned char *)text.p;
    size_t n = utf8_length(p, text.n);

    return n > 0 && is_printable(utf8_decode(p, n)) ? n : 0;
}

static size_t printable_prefix(struct bytes text)
{
    size_t at = 0, n;

    while (at < text.n && (n = printable_length(bytes_of(text.p + at, text.n - at))) > 0)
        at += n;
    return at;
}

bool printable_is_all(struct bytes text)
{
    return printable_prefix(text) == text.n;
}

void printable_write(FILE *out, struct bytes text)
{
    while (text.n > 0) {
        size_t n = printable_prefix(text);

        fwrite(text.p, 1, n, out);
        if (n < text.n)
            fprintf(out, "\\x%02x", (unsigned char)text.p[n++]);
        text = bytes_of(text.p + n, text.n - n);
    }
}
