/* How much more a collection can store, as the masters compute it (SPACE.md). */
#ifndef DFS_NET_CLUSTER_COLLECTION_ROOM_H
#define DFS_NET_CLUSTER_COLLECTION_ROOM_H

#include <stdint.h>

/* All figures but the last count one replica.  Zeroed, the room is unknown. */
struct collection_room {
    uint64_t free_bytes;          /* can be written without releasing anything */
    uint64_t room_bytes;          /* the disks take this at once, by evicting the trash of the volume servers */
    uint64_t usable_bytes;        /* can be written once garbage and quarantine are released too; volume slots limit it */
    uint64_t cleaning_bytes;      /* free for work that frees space, which may use a part of the reserves */
    uint64_t awaited_bytes;       /* the room with which the repairs and drains that lack space could end; or 0 */
    uint64_t capacity_bytes;      /* the room if dfs stored nothing; the files of other programs lower it */
    uint64_t smallest_disk_bytes; /* the least that a file system has for dfs, including its reserve */
};

#endif
