/* The state that the files of this directory share: the local volumes, and the other holders.  Any thread. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_TABLE_H
#define DFS_VOLUME_LEGACY_SHARDS_TABLE_H

#include "net/cluster/id_table.h"
#include "volume/http/legacy_source.h"
#include "volume/legacy_shards/legacy_shards.h"
#include "volume/legacy_shards/legacy_volume.h"

struct legacy_shards {
    struct legacy_shards_deps deps;
    struct legacy_source source;
    struct work_pool *readers; /* exists before the first volume enters the table */
    uint64_t listed_ms;        /* these two belong to the task */
    uint32_t listed_digest;
    atomic_bool stopping;
    atomic_bool scanned;  /* the directories have been listed */
    atomic_bool complete; /* and none was left out */
    atomic_bool any;      /* the table is not empty */

    pthread_mutex_t files_lock; /* is held while files are listed or moved, and is taken first */
    pthread_mutex_t lock;       /* protects the rest; never held during a call that blocks */
    pthread_cond_t changed;     /* stopping, a lookup has ended, or memory was released */
    struct id_table volumes;    /* of struct legacy_row */
    struct legacy_peer **peers;
    uint32_t peer_count, peer_cap;
    uint32_t lookups;      /* in flight on the control loop */
    uint64_t record_bytes; /* that reads hold */
};

/* Returns a reference, or NULL.  The second gives the volume with the next higher id.  Neither blocks. */
struct legacy_volume *legacy_table_get(struct legacy_shards *shards, uint32_t volume_id);
struct legacy_volume *legacy_table_next(struct legacy_shards *shards, uint32_t volume_id);
/* Replaces one volume, or all with id 0, by what the directories have now.  The caller holds files_lock.  DFS_ENOMEM,
 * DFS_ENOTHREAD; the table is then unchanged.  Blocks. */
int legacy_table_load_locked(struct legacy_shards *shards, uint32_t volume_id);
/* Finds or adds the peer.  Returns NULL if there is no room. */
struct legacy_peer *legacy_table_peer(struct legacy_shards *shards, const struct addr *addr);
/* Frees the volumes and the peers. */
void legacy_table_release(struct legacy_shards *shards);

#endif
