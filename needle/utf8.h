/* Decides which byte sequences are valid UTF-8. Pure; any thread. */
#ifndef DFS_NEEDLE_UTF8_H
#define DFS_NEEDLE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* Length of the character at p, of n > 0 bytes; 0 when there is no valid one. */
static inline size_t utf8_length(const unsigned char *p, size_t n)
{
    size_t len = p[0] < 0x80 ? 1 : p[0] < 0xc2 ? 0 : p[0] < 0xe0 ? 2 : p[0] < 0xf0 ? 3 : p[0] < 0xf5 ? 4 : 0;

    if (len == 0 || len > n)
        return 0;
    for (size_t i = 1; i < len; i++)
        if ((p[i] & 0xc0) != 0x80)
            return 0;
    /* Overlong forms, surrogates of UTF-16, and values past U+10FFFF. */
    if ((p[0] == 0xe0 && p[1] < 0xa0) || (p[0] == 0xed && p[1] >= 0xa0) || (p[0] == 0xf0 && p[1] < 0x90) ||
        (p[0] == 0xf4 && p[1] >= 0x90))
        return 0;
    return len;
}

/* The code point of the valid character at p, whose utf8_length() is `length`. */
static inline uint32_t utf8_decode(const unsigned char *p, size_t length)
{
    uint32_t c = length == 1 ? p[0] : p[0] & (0x7fu >> length);

    for (size_t i = 1; i < length; i++)
        c = c << 6 | (p[i] & 0x3fu);
    return c;
}

#endif
