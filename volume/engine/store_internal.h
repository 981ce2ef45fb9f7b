/* What the parts of the store tell each other.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_STORE_INTERNAL_H
#define DFS_VOLUME_ENGINE_STORE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/sys/loop.h"
#include "volume/engine/epoch.h"
#include "volume/engine/location/disk_location.h"
#include "volume/engine/store.h"
#include "volume/engine/taken_ids.h"
#include "volume/engine/volume.h"

#define STORE_LOOPS_MAX (EPOCH_THREADS_MAX)
#define STORE_WATCHERS_MAX 4
#define STORE_ADMIN_THREADS 4
/* Kept for replica writes, repair and the like: they must never wait behind uploads that wait for them. */
#define STORE_CHUNKS_RESERVED_DIV 4

struct volume_table; /* store_table.c */

/* A loop that reads and writes. */
struct store_loop {
    struct store *store;
    struct loop *loop;
    struct epoch_slot *slot;
    struct loop_msg nudge; /* makes an idle loop take a step, so that what was retired can be freed */
    atomic_bool nudged;
};

struct store_watcher {
    struct loop_msg msg;
    struct loop *loop;
    void (*fn)(void *arg);
    void *arg;
    atomic_bool posted;
};

struct store {
    struct store_options options;
    struct epoch *epoch;
    struct chunk_pool *chunks;
    struct work_pool *admin;
    uint32_t location_count;
    struct disk_location *locations[STORE_LOCATIONS_MAX];
    _Atomic(struct volume_table *) table; /* read without a lock; changed under the lock */

    pthread_mutex_t preallocating; /* taken alone: see preallocate.c */
    pthread_mutex_t lock;
    pthread_cond_t loaded; /* a location has finished loading */
    uint32_t loading_locations;
    uint32_t rebuilds; /* maps that are being built anew */
    bool load_started, stopped;
    struct taken_id *taken; /* taken_ids.h */
    uint32_t taken_count;
    uint32_t sweep_next; /* maintenance: the volume whose known records are looked at next */
    uint32_t checkpoint_next; /* and the one that is the first to get a checkpoint */

    _Atomic uint64_t size_limit_bytes;
    atomic_bool preallocates;
    _Atomic uint64_t map_rebuilds; /* since start */
    atomic_bool stopping;
    atomic_uint loop_count;
    struct store_loop *loops[STORE_LOOPS_MAX];
    atomic_uint watcher_count;
    struct store_watcher watchers[STORE_WATCHERS_MAX];
};

/* ---- store_table.c: volume id to volume ---- */
int store_table_init(struct store *s);
void store_table_release(struct store *s); /* nobody reads any more; drops the references */
/* Takes over the caller's reference.  DFS_EEXIST, DFS_ENOMEM (the reference stays the caller's). */
int store_table_add(struct store *s, struct volume *v);
/* Drops the table's reference once no thread can be looking.  False when another (or no) volume has the id. */
bool store_table_remove(struct store *s, struct volume *v);
/* All volumes, each with a reference; *out is malloc'd.  Any thread. */
int store_volumes(struct store *s, struct volume ***out, uint32_t *count);
void store_volumes_free(struct volume **list, uint32_t count);

/* ---- store_admin.c ---- */
/* Writes down what read errors have made of the volume, so that a restart does not forget it; again with the next call, where the
 * disk does not let us now.  Maintenance, and whoever closes the volume, before it does. */
void store_keep_read_failed(struct volume *v);

/* ---- store.c ---- */
/* Something that heartbeats tell has changed.  Any thread; never blocks. */
void store_changed(struct store *s);
/* Makes every attached loop take a step soon.  Any thread. */
void store_nudge_loops(struct store *s);
/* Tells the writer of the location the store's size limit; it seals and unseals by it.  Any thread. */
void store_post_size_limit(struct disk_location *loc);
/* One location has finished loading. */
void store_location_loaded(struct store *s, struct disk_location *loc);
/* A volume that was open is loaded once more; a stop waits for the end of it.  False: the store is stopping. */
bool store_rebuild_begin(struct store *s);
void store_rebuild_end(struct store *s);
/* store_delete_volume(), if may(v, arg) says so on the writer thread when nothing is under way to the volume any more; else
 * DFS_EBUSY, and it goes on as it was.  One that is not open stays.  may NULL: whatever it holds.  (store_admin.c) */
int store_delete_if(struct store *s, uint32_t volume_id, bool (*may)(struct volume *v, void *arg), void *arg);
/* Runs fn(v) on the location's writer thread, behind what is queued there, and waits. */
int store_on_writer(struct volume *v, int (*fn)(struct volume *v, void *arg), void *arg);

#endif
