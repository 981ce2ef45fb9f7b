/* Parses durations such as 1m30s. */
#include "conf/duration.h"

#include <math.h>
#include <string.h>

#include "needle/check.h"
#include "net/text/ascii.h"

/* Consumes "1", "1.5", "1." or ".5"; false when there is no digit. */
static bool take_number(const char **text, double *out)
{
    const char *p = *text;
    double value = 0, scale = 1;
    bool has_digit = false;

    for (; ascii_is_digit(*p); p++, has_digit = true)
        value = value * 10 + (*p - '0');
    if (*p == '.') {
        for (p++; ascii_is_digit(*p); p++, has_digit = true) {
            scale /= 10;
            value += (*p - '0') * scale;
        }
    }
    *text = p;
    *out = value;
    return has_digit;
}

/* Consumes a unit and returns its milliseconds; 0 when it is unknown. */
static double take_unit(const char **text)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"ns", 1e-6}, {"us", 1e-3}, {"\u00b5s", 1e-3}, {"\u03bcs", 1e-3}, {"ms", 1},
                 {"s", 1e3}, {"m", 60e3}, {"h", 3600e3}};
    struct bytes name = bytes_of(*text, strcspn(*text, "0123456789."));

    *text += name.n;
    for (size_t i = 0; i < ARRAY_LEN(units); i++)
        if (bytes_eq(name, bytes_str(units[i].name)))
            return units[i].ms;
    return 0;
}

bool duration_parse_ms(const char *text, double *ms)
{
    const char *first = text + (text[0] == '-' || text[0] == '+'), *p = first;
    double sum = 0;

    do {
        bool is_first = p == first;
        double number, unit_ms;

        if (!take_number(&p, &number))
            return false;
        unit_ms = is_first && *p == '\0' ? 1e3 : take_unit(&p);
        if (unit_ms == 0)
            return false;
        sum += number * unit_ms;
    } while (*p != '\0');
    if (!isfinite(sum))
        return false;
    *ms = text[0] == '-' ? -sum : sum;
    return true;
}
