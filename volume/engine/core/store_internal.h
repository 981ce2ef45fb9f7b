/* What the parts of the store tell each other.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_CORE_STORE_INTERNAL_H
#define DFS_VOLUME_ENGINE_CORE_STORE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/metrics.h"
#include "volume/engine/base/key_table.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_shared.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/store.h"

#define STORE_ADMIN_THREADS 4
/* Kept for replica writes, repair and the like: they must never wait behind uploads that wait for them. */
#define STORE_CHUNKS_RESERVED_DIV 4

struct volume_table; /* store_table.c */

/* Of one step of a vacuum, whoever has asked for it. */
struct vacuum_metrics {
    struct metric_counter succeeded, failed;
    struct metric_histogram seconds;
};

struct store {
    struct store_shared shared;
    struct chunk_pool *chunks;
    struct work_pool *admin;
    _Atomic uint32_t location_count; /* these two are read without a lock: store_directories.h */
    _Atomic(struct disk_location *) locations[STORE_LOCATIONS_MAX];
    _Atomic(struct volume_table *) table; /* read without a lock; changed under the lock */

    pthread_mutex_t lock;
    pthread_cond_t loaded; /* a location has finished loading */
    uint32_t loading_locations;
    uint32_t rebuilds; /* maps that are being built anew */
    bool load_started, stopped;
    atomic_bool lacks_journal_dir; /* store_journal_dir_error() */
    char journal_dir_error[DIR_WHY_MAX];
    char unused_journal_dir[VOLUME_PATH_MAX], unused_journal_uuid[STORE_UUID_MAX]; /* found at the start, or "" */
    struct taken_id *taken; /* taken_ids.h */
    uint32_t taken_count;
    struct key_table guards; /* volume id to its packed guard: store_replica.h */
    char log_collection[COLLECTION_NAME_MAX + 1], data_collection[COLLECTION_NAME_MAX + 1]; /* of journals, or "" */
    char s3_collection[COLLECTION_NAME_MAX + 1], fs_collection[COLLECTION_NAME_MAX + 1];    /* or "" */
    _Atomic uint64_t map_rebuilds; /* since start */
    _Atomic uint64_t shards_version; /* store_shards_version() */
    struct vacuum_metrics compactions, commits;
    void (*on_delete)(void *arg, uint32_t volume_id);
    void *on_delete_arg;
    bool (*may_vacuum)(const void *arg); /* store_on_vacuum_step() */
    const void *may_vacuum_arg;
};

/* Like disk_location_open(), after the data directories.  NULL: it is unusable, and store_journal_dir_error() says why. */
struct disk_location *store_open_journal_dir(struct store *s, const struct dir_spec *spec);

/* ---- store_table.c: volume id to volume ---- */
int store_table_init(struct store *s);
void store_table_release(struct store *s); /* nobody reads any more; drops the references */
/* Takes over the caller's reference.  DFS_EEXIST, DFS_ENOMEM, DFS_EUNAVAILABLE for a fenced or released
 * directory (the reference stays the caller's). */
int store_table_add(struct store *s, struct volume *v);
/* Drops the table's reference once no thread can be looking.  False when another (or no) volume has the id. */
bool store_table_remove(struct store *s, struct volume *v);
/* Puts `next`, whose directory has counted it already, in the place of v, with a reference of its own.  False if v is not
 * in the table. */
bool store_table_replace(struct store *s, struct volume *v, struct volume *next);
/* All volumes, each with a reference; *out is malloc'd.  Any thread. */
int store_volumes(struct store *s, struct volume ***out, uint32_t *count);
void store_volumes_free(struct volume **list, uint32_t count);
/* Gives every volume the role of its collection.  The caller holds the store's lock. */
void store_table_assign_roles_locked(struct store *s);

/* ---- store_load.c ---- */
/* Starts the loader of a directory that was added.  DFS_ENOTHREAD. */
int store_load_directory(struct disk_location *loc);
/* Whether store_load_wait() would wait.  Any thread. */
bool store_is_opening(struct store *s);

/* ---- location_journals.c ---- */
/* Reads the names that the data directories have saved.  Call it before the volumes are loaded.  Blocks. */
void store_load_gateway_collections(struct store *s);
/* Writes the names to that directory, unless it has them.  A failure is logged, and the next call tries again.  Maintenance. */
void store_save_gateway_collections(struct disk_location *loc);

/* ---- store_admin.c ---- */
/* Writes down what read errors have made of the volume, so that a restart does not forget it; again with the next call, where the
 * disk does not let us now.  Maintenance, and whoever closes the volume, before it does. */
void store_keep_read_failed(struct volume *v);
/* Gives the volume's .vif a checksum and a copy of the superblock, if it lacks them.  It does nothing if that is not possible now.
 * Blocks. */
void store_protect_vif(struct volume *v);
/* Closes it; the caller takes it out of the table.  DFS_ELOADING; DFS_EBUSY: somebody else closes it. */
int store_close_for_good(struct volume *v);
/* store_delete_volume(), if may(v, arg) says so on the writer thread when nothing is under way to the volume any more; else
 * DFS_EBUSY, and it goes on as it was.  One that is not open stays.  may NULL: whatever it holds. */
int store_delete_if(struct store *s, uint32_t volume_id, bool (*may)(struct volume *v, void *arg), void *arg);

/* ---- size_limit.c ---- */
/* Tells the writer of the location the store's size limit; it seals and unseals by it.  Any thread. */
void store_post_size_limit(struct disk_location *loc);

#endif
