/* Parses durations such as 1m30s. */
#include "conf/duration.h"

#include <math.h>
#include <string.h>

#include "needle/check.h"
#include "net/text/ascii.h"

#define DAY_MS 86400e3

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

/* Consumes a unit, which may follow a blank, and returns its milliseconds; 0 when it is unknown. */
static double take_unit(const char **text)
{
    static const struct {
        const char *names;
        double ms;
    } units[] = {
        {"ns", 1e-6},
        {"us,\u00b5s,\u03bcs", 1e-3},
        {"ms,millisecond,milliseconds", 1},
        {"s,sec,second,seconds", 1e3},
        {"m,min,minute,minutes", 60e3},
        {"h,hour,hours", 3600e3},
        {"d,day,days", DAY_MS},
        {"w,week,weeks", 7 * DAY_MS},
        {"y,year,years", 365 * DAY_MS},
    };

    if (**text == ' ')
        (*text)++;
    struct bytes unit = bytes_of(*text, strcspn(*text, "0123456789. "));
    *text += unit.n;
    for (size_t i = 0; i < ARRAY_LEN(units); i++)
        for (struct bytes rest = bytes_str(units[i].names), name; bytes_split(&rest, ',', &name);)
            if (bytes_eq(unit, name))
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

        if (!is_first && *p == ' ')
            p++;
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

bool duration_parse_span_ms(const char *text, double *ms)
{
    bool is_negative = text[0] == '-';
    bool has_unit = text[strspn(text, "+0123456789.")] != '\0';

    return !is_negative && has_unit && duration_parse_ms(text, ms);
}
