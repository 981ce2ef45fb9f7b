/* Sizes in options and arguments.  Pure; any thread. */
#ifndef DFS_CONF_SIZE_H
#define DFS_CONF_SIZE_H

#include <stdint.h>

/* Parses a number with an optional unit: "4m", "4MB", "4Mi" and "4.0 MiB" are 4194304.  A fraction needs a unit above bytes.  False
 * for any other text, or on overflow. */
bool size_parse_bytes(const char *text, uint64_t *out);

#endif
