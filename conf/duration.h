/* Durations in options, in the syntax of Go's time.ParseDuration().  Pure; any thread. */
#ifndef DFS_CONF_DURATION_H
#define DFS_CONF_DURATION_H

#include <stdbool.h>

/* Parses an optional sign and a sequence of decimal numbers, each with a unit (ns, us, µs, ms, s, m, h): "1m30s", "-1.5h".  A
 * single number without a unit means seconds.  *ms is finite, and may be negative or fractional.  False for any other text. */
bool duration_parse_ms(const char *text, double *ms);

#endif
