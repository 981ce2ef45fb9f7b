/* What the files of volume/holder share.  Internal. */
#ifndef DFS_VOLUME_HOLDER_STATE_H
#define DFS_VOLUME_HOLDER_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "net/http/cluster_key.h"
#include "net/metrics.h"
#include "volume/engine/store.h"
#include "volume/holder/holder.h"

/* The scrub of the shards in one slot of the store. */
struct dir_scrub {
    atomic_bool busy; /* two threads may overlap when another disk takes the slot; the one that sets this owns the rest */
    _Atomic uint64_t active_set; /* the shard set that is being scrubbed or repaired, or 0 */
    char uuid[STORE_UUID_MAX];   /* of the directory that the rest describes */
    uint64_t saved_version;      /* store_shards_version() when the state file was last compared */
    uint32_t saved_crc;          /* of the state file as it was last written */
    uint64_t faults;             /* bad blocks and damaged files that the last round of repairs has left */
    uint32_t setbacks;           /* consecutive rounds that have left any */
    uint32_t failed_saves;       /* consecutive ones */
    uint64_t save_at_ms, repair_at_ms, scrub_at_ms;
};

struct saved_key {
    char uuid[STORE_UUID_MAX]; /* of the directory */
    char key[CLUSTER_KEY_BYTES + 1];
};

struct holder {
    struct holder_deps deps;
    /* A loop must not start a thread, so its work reaches `workers` through the one thread of `dispatcher`. */
    struct work_pool *dispatcher, *workers;
    pthread_mutex_t requests_lock;
    pthread_cond_t work_ended;
    uint32_t working;                    /* requests that were given to a thread, of any pool */
    LIST_HEAD(, holder_request) waiting; /* requests that wait for a chunk */
    struct dir_scrub scrubs[STORE_LOCATIONS_MAX];

    atomic_bool keeps_key;
    pthread_mutex_t key_lock; /* held while the key is saved */
    struct saved_key saved_keys[STORE_LOCATIONS_MAX];

    struct metric_counter sent_bytes, received_bytes, scrubbed_bytes, repaired_blocks, rebuilt_shards;
};

/* ---- request.c ---- */
/* Returns when every held request has been posted to its loop.  After the loops have ended. */
void holder_end_requests(struct holder *h);

/* ---- issued_key.c ---- */
void holder_load_key(struct holder *h);
/* Calls holder_keep_key() if the server has shards or coded volumes, or has had any. */
void holder_review_key(struct holder *h);

#endif
