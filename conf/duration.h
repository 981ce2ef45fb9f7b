/* Durations in options, as Go, Kubernetes and dfs itself print them.  Pure; any thread. */
#ifndef DFS_CONF_DURATION_H
#define DFS_CONF_DURATION_H

/* Parses an optional sign and a sequence of decimal numbers, each with a unit from ns to y: "1m30s", "-1.5h", "2d3h", "5 min".  A
 * single number without a unit means seconds.  *ms is finite, and may be negative or fractional.  False for any other text. */
bool duration_parse_ms(const char *text, double *ms);

/* The same for an age or a retention, which needs its unit and cannot be negative. */
bool duration_parse_span_ms(const char *text, double *ms);

#endif
