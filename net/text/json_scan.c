/* Skips over JSON values. */
#include "net/text/json_scan.h"

static bool is_between_values(char c)
{
    return (unsigned char)c <= ' ' || c == ',' || c == ':';
}

struct bytes json_scan_next(struct bytes *text)
{
    size_t n = 0, depth = 0;
    while (text->n > 0 && is_between_values(text->p[0]))
        *text = bytes_of(text->p + 1, text->n - 1);
    for (bool quoted = false, ended = false; n < text->n && !ended; n++) {
        char c = text->p[n];
        bool closes = c == '}' || c == ']';
        if (quoted) {
            n += c == '\\' && n + 1 < text->n;
            quoted = c != '"';
            ended = !quoted && depth == 0;
        } else if (depth == 0 && (closes || is_between_values(c))) {
            break;
        } else if (closes) {
            ended = --depth == 0;
        } else {
            quoted = c == '"';
            depth += c == '{' || c == '[';
        }
    }
    struct bytes value = bytes_of(text->p, n);
    if (n > 0)
        *text = bytes_of(text->p + n, text->n - n);
    return value;
}

struct bytes json_scan_member(struct bytes inside, struct bytes name)
{
    for (struct bytes key = json_scan_next(&inside); key.n >= 2; key = json_scan_next(&inside)) {
        struct bytes value = json_scan_next(&inside);
        if (bytes_eq(bytes_of(key.p + 1, key.n - 2), name))
            return value;
    }
    return BYTES_NONE;
}
