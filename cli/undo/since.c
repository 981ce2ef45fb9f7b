/* The forms are those of "time" in dfs(1).  The C library parses them, apart from ages and the names of zones. */
#include "cli/undo/since.h"

#include <string.h>

#include "conf/duration.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define DIGITS           "0123456789"
#define LETTERS          "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define UNIX_TIME_DIGITS 10u

/* The formats of strptime() for the text before and after the optional zone. */
static const struct time_form {
    const char *before, *after;
    enum { TIME_OF_DAY, DAY, DAY_AND_TIME } kind; /* only the last may have an offset */
} forms[] = {
    {"%R", "", TIME_OF_DAY},
    {"%T", "", TIME_OF_DAY},
    {"%F", "", DAY}, /* RFC 3339, and dfs itself */
    {"%F %R", "", DAY_AND_TIME},
    {"%F %T", "", DAY_AND_TIME},
    {"%FT%R", "", DAY_AND_TIME},
    {"%FT%T", "", DAY_AND_TIME},
    {"%a, %d %b %Y %T", "", DAY_AND_TIME}, /* `date -R` */
    {"%a %b %d %T", " %Y", DAY_AND_TIME},  /* `date` in the English locales */
    {"%a %b %d %r", " %Y", DAY_AND_TIME},
    {"%a %d %b %T", " %Y", DAY_AND_TIME},
    {"%a %d %b %Y %T", "", DAY_AND_TIME},
    {"%a %d %b %Y %r", "", DAY_AND_TIME},
};

struct zone {
    bool has_offset;
    long offset_s;     /* east of UTC */
    struct bytes name; /* without an offset, it must be that of the local zone */
};

static const char *skip_fraction(const char *text)
{
    if ((text[0] == '.' || text[0] == ',') && ascii_is_digit(text[1]))
        return text + 1 + strspn(text + 1, DIGITS);
    return text;
}

/* Consumes an offset, a name or nothing.  Returns the rest. */
static const char *take_zone(const char *text, const struct time_form *form, struct zone *out)
{
    struct tm tm = {0};
    const char *after_offset = form->kind == DAY_AND_TIME ? strptime(text, "%z", &tm) : NULL;

    *out = (struct zone){.has_offset = after_offset != NULL, .offset_s = tm.tm_gmtoff};
    if (out->has_offset)
        return after_offset;
    const char *name = text + (text[0] == ' ');

    out->name = bytes_of(name, strspn(name, LETTERS));
    out->has_offset = bytes_eq(out->name, BYTES_LIT("Z")) || bytes_eq(out->name, BYTES_LIT("UTC")) ||
                      bytes_eq(out->name, BYTES_LIT("GMT"));
    return out->name.n != 0 ? name + out->name.n : text;
}

/* The functions below return -1 if the text is not of their form, or names no time. */

static time_t of_fields(struct tm fields, const struct zone *zone)
{
    if (zone->has_offset)
        return timegm(&fields) - zone->offset_s;
    fields.tm_isdst = -1;
    if (zone->name.n == 0)
        return mktime(&fields);
    /* The name tells the two hours apart that have one time when summer time ends. */
    for (fields.tm_isdst = 0; fields.tm_isdst <= 1; fields.tm_isdst++) {
        struct tm local = fields;
        time_t then = mktime(&local);

        if (then != -1 && local.tm_isdst == fields.tm_isdst && bytes_eq(zone->name, bytes_str(local.tm_zone)))
            return then;
    }
    return -1;
}

/* The last time at which the clock showed this. */
static time_t of_time_of_day(const struct tm *fields, const struct zone *zone, time_t now)
{
    struct tm day = {0};

    if (zone->has_offset)
        gmtime_r(&now, &day);
    else
        localtime_r(&now, &day);
    day.tm_hour = fields->tm_hour;
    day.tm_min = fields->tm_min;
    day.tm_sec = fields->tm_sec;
    time_t today = of_fields(day, zone);
    if (today <= now)
        return today;
    day.tm_mday--;
    return of_fields(day, zone);
}

static time_t of_form(const char *text, const struct time_form *form, time_t now)
{
    struct tm fields = {0};
    struct zone zone;
    const char *rest = strptime(text, form->before, &fields);

    if (rest == NULL)
        return -1;
    if (strstr(form->before, "%T") != NULL)
        rest = skip_fraction(rest);
    rest = strptime(take_zone(rest, form, &zone), form->after, &fields);
    if (rest == NULL || rest[0] != '\0')
        return -1;
    if (form->kind == TIME_OF_DAY)
        return of_time_of_day(&fields, &zone, now);
    struct tm normalized = fields;
    if (timegm(&normalized) == -1 || normalized.tm_mday != fields.tm_mday) /* February 30 */
        return -1;
    return of_fields(fields, &zone);
}

static time_t of_age(const char *text, time_t now)
{
    double ms;

    if (!duration_parse_span_ms(text, &ms) || ms / 1e3 >= (double)now)
        return -1;
    return now - (time_t)(ms / 1e3);
}

static time_t of_midnight(time_t now, int days_ago)
{
    struct tm day = {0};

    localtime_r(&now, &day);
    day.tm_mday -= days_ago;
    day.tm_hour = day.tm_min = day.tm_sec = 0;
    return of_fields(day, &(struct zone){0});
}

/* A shorter number is more likely an age that lacks its unit. */
static time_t of_unix_time(const char *text)
{
    uint64_t seconds;

    if (text[0] == '@')
        text++;
    struct bytes digits = bytes_of(text, strspn(text, DIGITS));
    if (digits.n != UNIX_TIME_DIGITS || *skip_fraction(text + digits.n) != '\0' || !bytes_u64(digits, &seconds))
        return -1;
    return (time_t)seconds;
}

/* Without `now`, only the forms that have a date count. */
static time_t of_text(const char *text, time_t now)
{
    time_t then = of_unix_time(text);

    for (size_t i = 0; i < ARRAY_LEN(forms) && then == -1; i++)
        if (now != 0 || forms[i].kind != TIME_OF_DAY)
            then = of_form(text, &forms[i], now);
    return then;
}

int date_parse(const char *text, time_t *out)
{
    time_t then = of_text(text, 0);

    if (then <= 0)
        return DFS_EINVAL;
    *out = then;
    return 0;
}

int since_parse(const char *text, time_t now, time_t *out)
{
    time_t then = strcmp(text, "today") == 0       ? of_midnight(now, 0)
                  : strcmp(text, "yesterday") == 0 ? of_midnight(now, 1)
                                                   : of_age(text, now);

    if (then == -1)
        then = of_text(text, now);
    if (then <= 0 || then > now)
        return DFS_EINVAL;
    *out = then;
    return 0;
}

const char *time_range_parse(const char *since, const char *until, struct time_range *out)
{
    time_t now = (time_t)clock_wall_s(), from = 0, to = 0;

    if (since[0] != '\0' && since_parse(since, now, &from) != 0)
        return SINCE_USAGE;
    if (until[0] != '\0' && since_parse(until, now, &to) != 0)
        return "-until " SINCE_FORMS;
    if (to != 0 && from >= to)
        return "-since must be earlier than -until";
    *out = (struct time_range){(uint64_t)from, (uint64_t)to};
    return NULL;
}
