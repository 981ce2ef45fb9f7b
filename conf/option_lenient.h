/* Values that SeaweedFS runs with and the option table rejects, and what dfs uses in their place.  Pure; any thread. */
#ifndef DFS_CONF_OPTION_LENIENT_H
#define DFS_CONF_OPTION_LENIENT_H

#include "conf/option.h"

/* Whether SeaweedFS takes an empty value for this option, or values that ours rejects. */
bool option_is_lenient(const struct option *o);

/* The substitute for a rejected value, static or in buf; NULL when there is none.  For a number or duration in Go's syntax: the
 * same in ours, the maximum for a greater one, the default for one below the minimum. */
const char *option_nearest_value(const struct option *o, const char *value, char *buf, size_t cap);

#endif
