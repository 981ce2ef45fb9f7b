/* One data directory, which the source calls a *location*: its threads, its queues and its free space.  Internal to the engine.
 *
 * Directories are usually on different disks, so each has threads of its own, and a slow disk does not hold up the others:
 *
 *   loader        opens the volumes that were found in the directory
 *   writer        makes all changes to open volumes (append/append_queue.h); other threads reach it through `inbox`
 *   syncers       flush the files of written batches, several at once
 *   readers       do the reads that an event loop cannot serve from the page cache
 *   maintenance   closes old generations of volumes, and rebuilds maps
 *
 * A directory is opened, which locks it against other processes, then started, listed and loaded.  It keeps a descriptor of itself,
 * to notice when its path leads elsewhere, as after an unmount.  A directory that is *released* from a running store keeps its
 * struct until the store is freed, so a pointer to it stays valid (store_directories.h).
 *
 * Two things keep a full disk usable.  Ordinary writes stop early, and leave a *reserve* for the work that frees space
 * (location/location_reserve.c).  The *ballast* is a file of allocated blocks, which are released when even a *tombstone*, the
 * record of a delete, finds no room.  A *slot* is the permission to hold one volume.
 *
 * A *vacuum* frees space by rewriting a volume without its dead records, and an *in-place* vacuum needs almost no free space for
 * that.  The *trash* keeps deleted data for undo.  A *gateway* is a daemon that stores S3 objects, file systems or virtual disks in
 * volumes.  A *loop* is a thread that serves requests and must never block.  *Maintenance* visits each directory every few seconds.
 *
 * This header also declares the functions that higher layers define for a directory, under the names of their files. */
#ifndef DFS_VOLUME_ENGINE_CORE_DISK_LOCATION_H
#define DFS_VOLUME_ENGINE_CORE_DISK_LOCATION_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "net/sys/disk_monitor.h"
#include "net/sys/work.h"
#include "volume/engine/base/disk_queue.h"
#include "volume/engine/base/epoch.h"
#include "volume/engine/base/trash_guard.h"
#include "volume/engine/cache/writeback.h"
#include "volume/engine/cluster_mark.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/needle_io.h"
#include "volume/engine/store_directories.h"
#include "volume/engine/store_health.h"

/* The reader threads that a directory starts with, as far as LOCATION_READERS_ALL allows. */
#define LOCATION_READERS 4
/* The reader threads that all directories together start with. */
#define LOCATION_READERS_ALL 32
/* Reads of gateways, and all reads of a disk with slow reads, start more readers on demand, up to this many per location. */
#define LOCATION_READERS_MAX 32
/* At most this many volumes are flushed at once, in one location and in all together.  The threads start on demand. */
#define LOCATION_SYNCERS 64
#define LOCATION_SYNCERS_ALL 1024

#define LOCATION_CLUSTER_NAME "dfs.cluster"
#define LOCATION_JOURNALS_NAME "dfs.collections"
/* The ballast: blocks held back so that deletes and a small vacuum still succeed on a full disk.  It holds at most 262,144
 * tombstones. */
#define LOCATION_BALLAST_NAME "dfs.ballast"
#define LOCATION_BALLAST_BYTES (8u << 20)
/* The part of the ballast that deletes must leave.  It holds one step of an in-place vacuum and its small files. */
#define LOCATION_BALLAST_VACUUM_BYTES (5u << 19)
/* How long the file system's figures of free space are cached. */
#define LOCATION_SPACE_AGE_MS 1000u
/* The option -max sets the number of slots.  With -max 0, a directory has as many slots as whole volumes fit into its free space,
 * and further ones because most new collections stay small.  It always has at least LOCATION_SLOTS_MIN slots.  It also has that
 * many free slots while it has LOCATION_SLOT_BYTES of room for each of its volumes.  However little is free, it keeps those free
 * slots up to one volume for each LOCATION_SMALL_SLOT_BYTES of the disk's size, and at most LOCATION_SMALL_SLOTS_MAX volumes. */
#define LOCATION_SLOTS_MIN 8u
#define LOCATION_SLOT_BYTES (1ull << 30)
#define LOCATION_SMALL_SLOT_BYTES (16u << 20)
#define LOCATION_SMALL_SLOTS_MAX 64u
/* With -max 0, up to this many volumes whose blobs are all deleted take no slot. */
#define LOCATION_EMPTIED_MAX 1024u

/* The classes of writes, by how much of the reserve each must leave free.  location/location_reserve.c has the amounts. */
enum reserve_level { RESERVE_BLOB, RESERVE_CODED, RESERVE_NONE, RESERVE_LARGE, RESERVE_COPY, RESERVE_SMALL, RESERVE_LEVELS };

/* The state of a directory's ballast, which location_ballast.c manages. */
struct ballast {
    pthread_mutex_t lock; /* guards the other fields and the file, so it is held over file calls and never taken on a loop */
    uint64_t bytes;       /* allocated to the file; 0 = there is no ballast */
    bool is_for_vacuum;   /* deletes have had their part, and only the part for vacuum remains */
    uint32_t loans;       /* how many vacuums have borrowed space through location_ballast_lend() */
};

/* The free space that a directory shares with others, as location_space.c tracks it.  The first four fields are set before the
 * directory joins the store. */
struct space_share {
    char pool[256];    /* the name of the btrfs or ZFS pool that holds the directory, or "" */
    bool is_dataset;   /* the directory is in a ZFS dataset, whose size leaves out the other datasets of its pool */
    uint32_t project;  /* the id of the file system's project quota that limits the directory, or 0 */
    uint64_t space_id; /* the same for directories with the same free space; 0 for one that has never been started */
    _Atomic uint64_t stored_bytes, capacity_bytes, overcommitted_bytes; /* as of the last maintenance */
    _Atomic uint64_t unwritten_bytes;    /* preallocated for the volumes of all directories in this space */
    _Atomic uint64_t counted_free_bytes; /* the free space at the time when unwritten_bytes was counted */
};

struct disk_location {
    struct store *store;            /* for its table of volumes */
    struct store_shared *shared;
    uint32_t index;
    char dir[VOLUME_PATH_MAX];      /* as opened, absolute */
    char dir_as_given[VOLUME_PATH_MAX];
    char uuid[STORE_UUID_MAX];      /* the directory's id, from its file vol_dir.uuid */
    char placeholder_uuid[STORE_UUID_MAX]; /* the id that is reported in place of `uuid` once the directory is released */
    char disk_type[DISK_TYPE_NAME_MAX + 1];
    struct min_free min_free;
    uint32_t disk;                  /* a number for the device or pool, which directories on the same disk share */
    _Atomic(enum dir_state) state;
    atomic_bool awaited;
    struct disk_location *former;   /* the released directory that had this index before; freed with the store */
    struct volume **unlisted;       /* the volumes that the thread `closer` closes when the directory is released */
    uint32_t unlisted_count;
    pthread_t closer;
    bool closer_started;
    struct cluster_mark cluster;    /* the cluster that the directory belongs to; under lock */
    int dir_fd;                     /* opened with O_PATH; dev and ino are the directory's device and inode at that time */
    dev_t dev;
    ino_t ino;
    int lock_fd;                    /* holds the lock that keeps other processes out */
    bool read_only;                 /* nothing can be written here; as found at opening */
    bool is_in_memory;              /* on tmpfs or ramfs */
    uint32_t max_volumes;           /* the option -max; disk_location_max_volumes() has the effective number */
    bool max_volumes_auto;
    atomic_uint volume_count;
    atomic_uint coded_count;        /* how many of the volumes were erasure-coded at the last maintenance; they take no slot */
    atomic_uint emptied_count;      /* how many of the volumes had only deleted blobs at the last maintenance */
    atomic_uint moves;              /* running moves from or to this directory: store_move.h */
    atomic_uint switches;           /* moves to it that can no longer be cancelled, and whose volume is not in the table yet */
    atomic_bool low_space, offline;
    atomic_bool draining;           /* the leader is moving all volumes off this directory, so it has no free slots */
    atomic_bool has_abandoned;      /* store_quarantine() has stopped serving a volume here, but could not rename its files */
    _Atomic uint64_t full_below_bytes; /* a little more than was free when a write last found no room; 0 = no write did */
    struct disk_monitor *monitor;
    atomic_bool monitored;          /* the monitor's threads run, which they do only in a server */
    pthread_cond_t call_done;       /* with the counters below, tracks the jobs of disk_location_run(); under lock */
    uint32_t calls, abandoned_calls, abandoned_ordered_calls;
    atomic_bool maintaining;        /* a round of store_maintain() is under way here */
    uint32_t checkpoint_next;       /* the volume at which the next round begins to write checkpoints */
    atomic_bool writing_cluster;
    atomic_bool journal_names_saved;  /* dfs.collections has the current names of the gateways' collections */
    pthread_mutex_t names_lock;       /* held while those names are saved; guards s3_collection and fs_collection */
    char s3_collection[COLLECTION_NAME_MAX + 1]; /* its trash expires sooner than that of others; "" if there is none */
    char fs_collection[COLLECTION_NAME_MAX + 1];
    uint64_t credit_bytes[RESERVE_LEVELS]; /* bytes that the writer may admit before it checks the free space again */

    struct work_pool *readers;      /* threads for uncached reads, temporary files of uploads, and gzip */
    struct work_pool *syncers;      /* fdatasync of a batch's files side by side */
    struct work_pool *maintenance;  /* one thread that closes generations and rebuilds maps */
    struct append_queue *appends;   /* the writer thread */
    struct writer_inbox *inbox;     /* the commands that are posted to the writer */
    struct writeback *writeback;
    struct disk_queue read_queue, upload_queues[WRITEBACK_LANES];
    struct tenant_load *tenants;
    struct shard_dir *shards;       /* the erasure-coding shards in this directory */
    struct journal_serial *serial;  /* detects that a -journalDir has lost writes; NULL in a data directory */
    pthread_t loader;
    bool loader_started;
    pthread_mutex_t lock;           /* guards `space`, its age, and the fields marked "under lock" */
    struct disk_space space;        /* the file system's last figures */
    uint64_t space_at_ms;           /* 0 = never */
    struct space_share share;
    struct ballast ballast;
    _Atomic uint64_t garbage_bytes;                     /* space of dead records that can be freed when it is needed */
    _Atomic uint64_t quarantine_bytes, redundant_bytes; /* space of quarantined replicas: store_note_quarantine() */
    _Atomic uint64_t requested_bytes;                   /* room that store_request_room() has asked this directory to make */
    atomic_bool request_keeps_undo;
    _Atomic uint64_t delete_rejected_ms; /* when a delete last found no space; 0 = never */
    _Atomic uint64_t grown_bytes;   /* appended outside of what was preallocated, since the last check */
    atomic_bool no_room_told;       /* "no room to preallocate" was logged, which happens only once */
    uint32_t identity_cursor;       /* the next volume whose file the periodic check examines */
    _Atomic uint64_t loaded, to_load;
    atomic_bool has_load_requests;  /* a client has asked for an unopened volume since the loader last looked */
    _Atomic uint64_t upload_wait_ns; /* the time that uploads have waited in upload_queues, summed since start */
    _Atomic uint64_t direct_bytes;  /* written past the page cache, since start */
    _Atomic uint64_t zeroed_bytes;  /* zeros written ahead of the volumes' data, since start */
    _Atomic uint64_t lone_flushes;  /* slow flushes that the writer made itself, since start */
    _Atomic uint64_t ring_reads;    /* steps of reads that a ring has served, since start: read/ring_read.h */
    atomic_uint ring_range_count;   /* ranges that rings are loading */
    struct metric_histogram read_seconds, queue_seconds;
    _Atomic uint64_t suspicions; /* how often a reader has found a corrupt or unreadable record here */
    atomic_bool has_trash;       /* this and the next four fields are the state of the trash: location/trash_dir.h */
    _Atomic uint64_t trash_bytes, trash_losses;
    struct disk_location *next_trash;
    struct trash_guard trash_guard;
    pthread_mutex_t arrival_lock;   /* held while a received volume's files are renamed, so that no second copy starts meanwhile */
    pthread_mutex_t deferred_lock;  /* held for each copy step of an in-place vacuum; taken before all other locks */
    atomic_bool has_deferred;       /* an in-place vacuum waits for store_vacuum_resume() */
    pthread_mutex_t vif_lock;       /* held while a .vif in this directory, or the read-only mark in one, is changed */
};

/* ---- disk_location.c ---- */
/* Returns the slots that are left for new volumes; 0 if the directory is low on space, offline or draining, or if its disk is not
 * healthy. */
uint32_t disk_location_free_slots(struct disk_location *loc);
/* Returns the number of slots, which follows from -max or the free space, and from the limit on open files. */
uint32_t disk_location_max_volumes(struct disk_location *loc);
/* Returns whether volumes whose blobs are all deleted take slots here, so that removing one would free a slot. */
bool disk_location_counts_emptied(struct disk_location *loc);
/* Returns the free and total bytes, which are at most LOCATION_SPACE_AGE_MS old.  A loop never asks the file system, so it gets the
 * cached figures whatever their age. */
void disk_location_space(struct disk_location *loc, struct disk_space *out);
/* Asks the file system for the free and total bytes, and caches them.  Returns the errors of disk_space().  Never on a loop. */
int disk_location_ask_space(struct disk_location *loc, struct disk_space *out);
/* Reports that the file system had no room for a write.  This refreshes the free space at once, so that the error can say how much
 * there was.  Whatever -minFreeSpace says, a disk with so little left then counts as low until it has more.  Never on a loop. */
void disk_location_found_full(struct disk_location *loc);
/* Checks that the path still leads to the directory that was opened, and otherwise returns DFS_EUNAVAILABLE.  Nothing may be
 * created then, because an unmounted disk leaves an empty directory behind. */
int disk_location_verify(struct disk_location *loc);
/* Formats the path of the file `name` in the directory.  Returns DFS_ETOOBIG if the path does not fit.  Any thread. */
int disk_location_path(const struct disk_location *loc, const char *name, char out[VOLUME_PATH_MAX]);
/* Returns the width of the index offsets for a new volume: 4 if the directory has volumes and all of them have 4-byte offsets, and
 * otherwise what the store's options say. */
unsigned disk_location_offset_width(struct disk_location *loc);

/* Returns whether the store has given the directory up, so that nothing at its path may be touched.  Any thread. */
static inline bool disk_location_is_released(const struct disk_location *loc)
{
    return loc->state >= DIR_CLOSING;
}

/* Returns the bit of enum volume_no_write that the state of the disk adds to all its volumes, or 0.  Any thread. */
static inline unsigned disk_location_no_write(const struct disk_location *loc)
{
    enum disk_state state = disk_monitor_state(loc->monitor);

    return state == DISK_HEALTHY ? 0 : state == DISK_STALLED ? VOLUME_DISK_STALLED : VOLUME_DISK_FAILED;
}

/* ---- location_guard.c ---- */
/* Runs a job in the directory without letting a disk that hangs block the caller; see store_run_on_disk(). */
bool disk_location_run(struct disk_location *loc, const struct disk_job *job, void *arg);
/* Waits for all jobs of disk_location_run(), including those that their callers abandoned. */
void disk_location_join_calls(struct disk_location *loc);

/* ---- location_open.c ---- */
/* Opens a directory: creates it if necessary, locks it, reads or creates its id in vol_dir.uuid, and checks its identity. */
int disk_location_open(struct store *store, const struct dir_spec *spec, struct disk_location **out, char why[DIR_WHY_MAX]);
/* Starts the threads of an open directory that is about to take that index in the store, and checks its space.  A failure is
 * logged. */
int disk_location_start(struct disk_location *loc, uint32_t index);
/* Creates the placeholder for a directory with that id which was released before the start.  Touches no file.  Returns 0 or
 * DFS_ENOMEM. */
int disk_location_new_released(struct store *store, const struct dir_spec *spec, uint32_t index, const char *uuid,
                               struct disk_location **out);
/* Waits for the loader, and ends the writer. */
void disk_location_stop(struct disk_location *loc);
void disk_location_free(struct disk_location *loc);

/* ---- location_queues.c; any thread ---- */
/* Creates the queues in which reads and uploads wait for the disk, and the counters of each tenant's load.  After DFS_ENOMEM there
 * is nothing to release. */
int location_queues_init(struct disk_location *loc);
/* Call disk_queue_drain() and disk_queue_release() for each queue of the directory. */
void location_queues_drain(struct disk_location *loc);
void location_queues_release(struct disk_location *loc);
/* Returns the number of uploads that wait in upload_queues for their share of the disk. */
uint32_t location_queued_uploads(struct disk_location *loc);
/* Returns the tenant id of the volume's collection.  A *tenant* is a source of load that gets an equal share of a busy disk.  A
 * request that names no tenant is charged to this one. */
uint64_t volume_tenant_id(const struct volume *v);

/* ---- location_list.c ---- */
/* Adds a volume in the state VOLUME_LOADING to the store for each .dat in the directory.  Also cleans up the vacuums that a crash
 * interrupted (vacuum/vacuum.h). */
int disk_location_list(struct disk_location *loc);
/* Adds the volume with that id to the store, if the directory has its .dat.  *out gets a reference.  Returns DFS_ENOTFOUND without
 * a .dat, and DFS_EEXIST if the id is in use. */
int disk_location_add(struct disk_location *loc, uint32_t id, struct volume **out);

/* ---- location_check.c ---- */
/* Checks the directory's identity and free space.  Sets `offline`, `low_space` and the matching bits of its volumes, with
 * hysteresis.  Maintenance calls it every few seconds. */
void disk_location_check(struct disk_location *loc);
/* Declares the directory low on space, until a check finds at least until_bytes free. `space` is logged. Never on a loop. */
void disk_location_set_low(struct disk_location *loc, const struct disk_space *space, uint64_t until_bytes);

/* ---- location_cluster.c ---- */
/* Reads dfs.cluster into loc->cluster when the directory is opened.  After an error, which is logged, the directory counts as
 * belonging to no cluster. */
void location_cluster_read(struct disk_location *loc);
/* Corrects a damaged directory id.  `uuid` has the bytes of the directory's vol_dir.uuid.  If they differ in one byte from the
 * verified copy in dfs.cluster, this fixes them and returns true.  An id that was replaced on purpose differs in many bytes.
 * Blocks. */
bool location_cluster_correct_uuid(const char *dir, char uuid[UUID_BYTES]);

/* ---- location_reserve.c ---- */
/* Returns the free space that the directory must keep: its -minFreeSpace, and what it now takes to encode the disk's largest
 * erasure-coded shards again.  Any thread; no I/O. */
struct min_free disk_location_min_free(const struct disk_location *loc);
/* Decides whether a record of `bytes` may be appended to a volume with that role, after unwritten_bytes that were admitted before.
 * Evicts trash if necessary. Returns 0 or DFS_ENOSPC. Writer thread. */
int location_reserve_admit(struct disk_location *loc, enum collection_role role, uint64_t bytes, uint64_t unwritten_bytes,
                           struct reserve_claim claim);
/* Decides whether `bytes` may be added to the temporary file of an upload.  Returns 0 or DFS_ENOSPC.  Never on a loop. */
int location_reserve_admit_staging(struct disk_location *loc, uint64_t bytes);

/* ---- location_ballast.c ---- */
/* Gives the ballast back to the file system, for tombstones on a full disk.  Returns true if there was any, so that the write is
 * worth repeating.  disk_location_check() allocates it again once there is room.  Writer or maintenance thread. */
bool location_ballast_release(struct disk_location *loc);
/* Takes over the ballast file of an earlier run when the directory is opened, however little space is free. */
void location_ballast_adopt(struct disk_location *loc);
/* Allocates LOCATION_BALLAST_BYTES of ballast, or less if little is free.  Does nothing if the directory has ballast beyond the
 * part for vacuum.  Called by maintenance, and when the directory is opened. */
void location_ballast_setup(struct disk_location *loc, uint64_t free_bytes);
/* Releases all but the part that is kept for vacuum, after a delete has found the disk full. Never on a loop. */
void location_ballast_release_for_deletes(struct disk_location *loc);
/* Lends space to a vacuum by releasing at least missing_bytes of the ballast, or all that is left.  Returns true if that includes
 * the part that is kept for vacuum.  In that case, deletes of blobs that could take the lent space are rejected until
 * location_ballast_take_back().  Never on a loop. */
bool location_ballast_lend(struct disk_location *loc, uint64_t missing_bytes);
/* Ends a loan of location_ballast_lend(), and allocates the part for vacuum again if there is room.  Never on a loop. */
void location_ballast_take_back(struct disk_location *loc);
/* Allocates the ballast's part for vacuum again in a directory that is low on space, if that part is gone and no vacuum needs the
 * space.  Maintenance calls it. */
void location_ballast_review(struct disk_location *loc);
/* Returns DFS_ENOSPC if a tombstone could take the space that a vacuum was lent, or else 0. Writer thread. */
int location_ballast_admit_delete(struct disk_location *loc);
/* Returns the bytes that location_ballast_release() would free.  Never on a loop. */
uint64_t location_ballast_bytes(struct disk_location *loc);

#endif
