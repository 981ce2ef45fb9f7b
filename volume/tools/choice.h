/* The option -volumes: "3,7-12".  Pure. */
#ifndef DFS_VOLUME_TOOLS_CHOICE_H
#define DFS_VOLUME_TOOLS_CHOICE_H

#include <stddef.h>
#include <stdint.h>

/* Returns whether the list contains id. An empty list contains every id. */
bool volume_choice_has(const char *text, uint32_t id);
/* Lists ids that are in ascending order, or writes "none", which contains no id. If they do not fit in `cap` bytes, which are at
 * least 32, the last range also covers the gaps between the rest. */
void volume_choice_format(const uint32_t *ids, size_t count, char *out, size_t cap);

#endif
