/* The tables of `dfs node ls`, `disk ls`, `volume ls` and `collection ls`.  A cell is one word unless it is quoted, and "-" if the
 * master does not know its value. */
#ifndef DFS_CLI_ADMIN_LIST_FORMATS_H
#define DFS_CLI_ADMIN_LIST_FORMATS_H

#include "cli/admin/list_reader.h"

extern const struct list_format node_format, disk_format, volume_format, collection_format;

#endif
