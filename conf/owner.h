/* The owners of files in options and declarations.  Main thread. */
#ifndef DFS_CONF_OWNER_H
#define DFS_CONF_OWNER_H

#include <stdint.h>

#define SERVICE_USER "dfs"

/* Reads UID:GID.  Returns false if it is invalid. */
bool owner_parse(const char *text, uint32_t *uid, uint32_t *gid);
/* The same, but it also takes the names USER and USER:GROUP of this host.  Blocks. */
bool owner_look_up(const char *text, uint32_t *uid, uint32_t *gid);

#endif
