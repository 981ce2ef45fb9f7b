/* Substitutes for option values that SeaweedFS accepts and the option table rejects.  Pure; any thread. */
#ifndef DFS_CONF_OPTION_LENIENT_H
#define DFS_CONF_OPTION_LENIENT_H

#include "conf/option.h"

/* Whether SeaweedFS accepts an empty value for this option, or values that dfs rejects. */
bool option_is_lenient(const struct option *o);

/* Returns the substitute for a rejected value (static or in buf), or NULL.  A number or duration in Go's syntax is converted;
 * one above the range becomes the maximum, and one below it becomes the default. */
const char *option_nearest_value(const struct option *o, const char *value, char *buf, size_t cap);

/* Whether `weed server` has this -s3.* option, and accepts a value for it that the gateway of dfs may reject. */
bool option_suits_seaweedfs_s3(const char *name, const char *value);

#endif
