/* Sizes in options and arguments.  Pure; any thread. */
#ifndef DFS_CONF_SIZE_H
#define DFS_CONF_SIZE_H

#include <stdbool.h>
#include <stdint.h>

/* Parses a whole number with an optional unit: "4m", "4MB" and "4MiB" are 4194304.  False for any other text, or on overflow. */
bool size_parse_bytes(const char *text, uint64_t *out);

#endif
