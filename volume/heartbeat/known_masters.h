/* What a volume server has learned of its masters' addresses (net/client/master_map.h).  It is published for the other clients in
 * the process, and stored in every data directory for the next start.  heartbeat.c is its only user.  Control loop. */
#ifndef DFS_VOLUME_HEARTBEAT_KNOWN_MASTERS_H
#define DFS_VOLUME_HEARTBEAT_KNOWN_MASTERS_H

#include "net/client/master_map.h"
#include "volume/heartbeat/directory_file.h"

/* Embedded. */
struct known_masters {
    struct master_map map; /* the owner changes it, and then calls known_masters_update() */
    struct directory_file file;
};

/* Reads the files that were written for this list and this cluster, which may be "".  The arguments are borrowed.  Blocks; before
 * the loop runs. */
void known_masters_init(struct known_masters *k, const char *given, const char *cluster_id, struct store *store,
                        struct work_pool *pool, struct loop *loop);
/* Publishes the map.  With may_write, it also has the pool store the map if that has changed. */
void known_masters_update(struct known_masters *k, bool may_write);

#endif
