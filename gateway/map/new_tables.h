/* Reduces a manifest to the tables that a reader of earlier checkpoints has not seen.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_NEW_TABLES_H
#define DFS_GATEWAY_MAP_NEW_TABLES_H

#include "needle/bytes.h"
#include "needle/fid.h"

/* Encodes a manifest for map_open_checkpoint(), which has the tables that are not known, and all those that may hide their entries.
 * It therefore has every row that the original has in such a table, and no row that the original lacks.
 * The caller frees out->p.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int map_manifest_of_new_tables(struct bytes manifest, bool (*is_known)(const void *arg, const struct fid *table), const void *arg,
                               struct bytes *out);

#endif
