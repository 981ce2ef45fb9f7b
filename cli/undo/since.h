/* Parses the times that users type, as for -since, -at and -expires.  Any thread. */
#ifndef DFS_CLI_UNDO_SINCE_H
#define DFS_CLI_UNDO_SINCE_H

#include <stdint.h>
#include <time.h>

#define SINCE_FORMS "takes a time in the past: 14:00, '2026-12-24 14:00', 30m, 2h or 3d"
#define SINCE_USAGE "-since " SINCE_FORMS

/* Takes "14:00[:05]", the last time that the clock showed that; a date as in RFC 3339 or from date(1); Unix seconds; an age such as
 * "1h30m"; or "today" or "yesterday", for the start of that day.  A time without a zone is local, and fractions of a second are
 * dropped.  DFS_EINVAL, also for a time after now. */
int since_parse(const char *text, time_t now, time_t *out);
/* Takes only the forms that have a date, which may be in the future.  DFS_EINVAL. */
int date_parse(const char *text, time_t *out);

/* The options -since and -until, in Unix seconds; 0 is no limit. */
struct time_range {
    uint64_t since_s, until_s;
};
/* An empty text is no limit.  Returns NULL, or a constant text that says what is wrong. */
const char *time_range_parse(const char *since, const char *until, struct time_range *out);

#endif
