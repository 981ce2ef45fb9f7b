/* The granted ids under which a process writes the needles of one file system.  The loop of its client. */
#ifndef DFS_GATEWAY_FS_BASE_ID_SOURCE_H
#define DFS_GATEWAY_FS_BASE_ID_SOURCE_H

#include "gateway/service/grant_pool.h"

struct fs_id_source {
    struct grant_pool pool;
    uint64_t file_system; /* its id; the owner may change it */

    /* private */
    struct writer writer;
    struct partitions *partitions;
};

/* The client and the partitions are borrowed until grant_pool_release(), and *s must not move. */
void fs_id_source_init(struct fs_id_source *s, const struct object_client *objects, struct partitions *partitions,
                       uint64_t file_system);

#endif
