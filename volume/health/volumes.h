/* Findings on the volumes of this server: one for each trouble, however many volumes have it.  Control loop. */
#ifndef DFS_VOLUME_HEALTH_VOLUMES_H
#define DFS_VOLUME_HEALTH_VOLUMES_H

#include "volume/health/folders.h"

struct volume_totals {
    uint64_t files, sole_files; /* sole: their replication is 000 */
    uint32_t volumes, unreadable;
};

/* Volumes whose folder is gone are only counted, in `folders`.  DFS_ENOMEM. */
int volumes_examine(struct volume_server *s, struct folder_health *folders, struct volume_totals *totals, struct findings *out);

#endif
