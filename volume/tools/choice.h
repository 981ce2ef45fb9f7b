/* The option -volumes: "3,7-12".  Pure. */
#ifndef DFS_VOLUME_TOOLS_CHOICE_H
#define DFS_VOLUME_TOOLS_CHOICE_H

#include <stdbool.h>
#include <stdint.h>

/* Returns whether the list contains id. An empty list contains every id. */
bool volume_choice_has(const char *text, uint32_t id);

#endif
