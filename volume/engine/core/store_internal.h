/* The store, which is the root of the engine's state in one volume server.  Internal to the engine: the server uses store.h.
 *
 * The store has the data directories, a table that finds a volume by its id, and the pools that all directories share.  Event loops
 * read the directories and the table without a lock.  `lock` serializes the changes, and an old table or a removed volume is freed
 * only after all loops have finished the events that they were handling (base/epoch.h).  A *gateway* is a daemon that stores S3
 * objects, file systems or journals in collections of its own.  A volume's *role* says which of those it holds, if any.
 *
 * This header also declares the functions that higher layers define for the store, under the names of their files. */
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
/* This fraction (1/n) of the pool of buffers (`chunks`) is kept for writes from other replicas, repair and the like.  Clients'
 * uploads wait for such work, so it would deadlock if those uploads could take all buffers. */
#define STORE_CHUNKS_RESERVED_DIV 4

struct volume_table; /* store_table.c */

/* The metrics of one step of a vacuum (compaction or commit), whoever asked for it. */
struct vacuum_metrics {
    struct metric_counter succeeded, failed;
    struct metric_histogram seconds;
};

struct store {
    struct store_shared shared;
    struct chunk_pool *chunks;
    struct work_pool *admin;
    _Atomic uint32_t location_count; /* this and `locations` are read without a lock: store_directories.h */
    _Atomic(struct disk_location *) locations[STORE_LOCATIONS_MAX];
    _Atomic(struct volume_table *) table; /* read without a lock; changed under the lock */

    pthread_mutex_t lock;
    pthread_cond_t loaded; /* signalled when a directory has finished loading */
    uint32_t loading_locations;
    uint32_t rebuilds; /* how many volumes are having their map from keys to records rebuilt */
    bool load_started, stopped;
    atomic_bool lacks_journal_dir; /* the directory of -journalDir is unusable, and journal_dir_error says why */
    char journal_dir_error[DIR_WHY_MAX];
    char unused_journal_dir[VOLUME_PATH_MAX], unused_journal_uuid[STORE_UUID_MAX]; /* a former -journalDir with volumes, or "" */
    struct taken_id *taken; /* the volume ids that are reserved by files which are not served: taken_ids.h */
    uint32_t taken_count;
    struct key_table guards; /* for each volume id, the packed struct replica_guard, which says what writes it accepts */
    char log_collection[COLLECTION_NAME_MAX + 1], data_collection[COLLECTION_NAME_MAX + 1]; /* of journals, or "" */
    char s3_collection[COLLECTION_NAME_MAX + 1], fs_collection[COLLECTION_NAME_MAX + 1];    /* "" while they are unknown */
    _Atomic uint64_t map_rebuilds; /* the number of maps rebuilt since the start */
    _Atomic uint64_t shards_version; /* changes whenever the list of erasure-coding shards does */
    struct vacuum_metrics compactions, commits;
    void (*on_delete)(void *arg, uint32_t volume_id);
    void *on_delete_arg;
    bool (*may_vacuum)(const void *arg); /* asked before each step of an in-place vacuum; false interrupts the vacuum */
    const void *may_vacuum_arg;
};

/* Opens the journal directory like disk_location_open(), after the data directories.  Returns NULL if it is unusable, and
 * store_journal_dir_error() then says why. */
struct disk_location *store_open_journal_dir(struct store *s, const struct dir_spec *spec);

/* ---- store_table.c: volume id to volume ---- */
int store_table_init(struct store *s);
void store_table_release(struct store *s); /* drops the table's references; no reader may be left */
/* Adds v to the table, which takes over the caller's reference.  Returns DFS_EEXIST if the id is in use, DFS_ENOMEM, or
 * DFS_EUNAVAILABLE if v's directory is being taken out of the store or has been.  After an error, the caller keeps its
 * reference. */
int store_table_add(struct store *s, struct volume *v);
/* Removes v from the table, and drops the table's reference once no thread can still be using it.  Returns false if another volume,
 * or none, has v's id. */
bool store_table_remove(struct store *s, struct volume *v);
/* Puts `next` in the place of v, with a new reference.  The volume_count of the directory of `next` must include it already.
 * Returns false if v is not in the table. */
bool store_table_replace(struct store *s, struct volume *v, struct volume *next);
/* Lists all volumes, each with a reference.  The caller frees the list with store_volumes_free().  Any thread. */
int store_volumes(struct store *s, struct volume ***out, uint32_t *count);
void store_volumes_free(struct volume **list, uint32_t count);
/* Gives every volume the role of its collection.  The caller holds the store's lock. */
void store_table_assign_roles_locked(struct store *s);

/* ---- store_load.c ---- */
/* Starts the thread that opens the volumes of a directory that was added.  Returns 0 or DFS_ENOTHREAD. */
int store_load_directory(struct disk_location *loc);
/* Returns whether volumes are loading or maps are being rebuilt, so that store_load_wait() would wait.  Any thread. */
bool store_is_opening(struct store *s);

/* ---- location_journals.c ---- */
/* Reads the names of the gateways' collections, which the data directories have saved.  Call it before the volumes are loaded.
 * Blocks. */
void store_load_gateway_collections(struct store *s);
/* Saves the names of the gateways' collections in the directory, unless it has them.  A failure is logged, and the next call tries
 * again.  The periodic maintenance calls it. */
void store_save_gateway_collections(struct disk_location *loc);

/* ---- store_admin.c ---- */
/* Saves a read-only mark in the volume's info file (.vif) if repeated read errors have set VOLUME_READ_FAILED, so that a restart
 * does not forget the read errors.  If that is not possible now, the next call tries again.  Called by maintenance, and before a
 * volume is closed. */
void store_keep_read_failed(struct volume *v);
/* Gives the volume's .vif a checksum and a copy of the superblock, if it lacks them.  Does nothing if that is not possible now.
 * Blocks. */
void store_protect_vif(struct volume *v);
/* Closes the volume permanently, and keeps its files.  The caller takes it out of the table.  Returns DFS_ELOADING if the volume is
 * still being opened, or DFS_EBUSY if another thread is closing it. */
int store_close_for_good(struct volume *v);
/* Deletes a volume like store_delete_volume(), but only if may(v, arg) returns true.  may() runs on the writer thread, once no
 * write to the volume is in flight.  If may() returns false, the result is DFS_EBUSY, and the volume goes on as before.  A volume
 * that is not open is kept.  With a NULL may(), the volume is deleted whatever it holds. */
int store_delete_if(struct store *s, uint32_t volume_id, bool (*may)(struct volume *v, void *arg), void *arg);

/* ---- size_limit.c ---- */
/* Sends the store's limit on the size of a volume to the directory's writer thread.  That thread closes the volumes that have
 * reached the limit to further writes, and reopens those that are now below it.  Any thread. */
void store_post_size_limit(struct disk_location *loc);

#endif
