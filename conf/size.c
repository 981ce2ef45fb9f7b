/* The units are powers of 1024, in either case. */
#include "conf/size.h"

#include <string.h>
#include <strings.h>

#include "needle/check.h"
#include "net/text/ascii.h"

#define DIGITS              "0123456789"
#define FRACTION_DIGITS_MAX 18u

/* Returns the power of two that the unit stands for, or -1. */
static int shift_of(const char *unit)
{
    static const char prefixes[] = "kmgtp";
    static const char *const bytes[] = {"", "b", "byte", "bytes"};
    static const char *const endings[] = {"", "b", "i", "ib"};

    for (size_t i = 0; i < ARRAY_LEN(bytes); i++)
        if (strcasecmp(unit, bytes[i]) == 0)
            return 0;
    const char *prefix = strchr(prefixes, ascii_lower(unit[0]));
    if (prefix == NULL)
        return -1;
    for (size_t i = 0; i < ARRAY_LEN(endings); i++)
        if (strcasecmp(unit + 1, endings[i]) == 0)
            return 10 * (int)(prefix - prefixes + 1);
    return -1;
}

/* The bytes that the digits after the point add, rounded up, so that no small quota becomes 0, which means none. */
static bool parse_fraction(struct bytes digits, int shift, uint64_t *out)
{
    uint64_t numerator, denominator = 1;

    if (shift == 0 || digits.n > FRACTION_DIGITS_MAX || !bytes_u64(digits, &numerator))
        return false;
    for (size_t i = 0; i < digits.n; i++)
        denominator *= 10;
    __uint128_t scaled = (__uint128_t)numerator << shift;
    *out = (uint64_t)((scaled + denominator - 1) / denominator);
    return true;
}

bool size_parse_bytes(const char *text, uint64_t *out)
{
    struct bytes whole = bytes_of(text, strspn(text, DIGITS));
    struct bytes fraction = BYTES_NONE;
    const char *unit = text + whole.n;
    bool has_point = unit[0] == '.';
    uint64_t count, fraction_bytes = 0;

    if (has_point) {
        fraction = bytes_of(unit + 1, strspn(unit + 1, DIGITS));
        unit = fraction.p + fraction.n;
    }
    if (unit[0] == ' ' && unit[1] != '\0')
        unit++;
    int shift = shift_of(unit);
    if (shift < 0 || !bytes_u64(whole, &count))
        return false;
    if (has_point && !parse_fraction(fraction, shift, &fraction_bytes))
        return false;
    if (count > (UINT64_MAX - fraction_bytes) >> shift)
        return false;
    *out = (count << shift) + fraction_bytes;
    return true;
}
