/* One data folder: its volumes, its writer thread with the append queue, its reader pool, its pacing, its space.
 * Internal to the engine. */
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

#define LOCATION_READERS 4
/* Readers of all locations together. */
#define LOCATION_READERS_ALL 32
/* Reads of gateways, and all reads of a disk with slow reads, start more readers on demand, up to this many per location. */
#define LOCATION_READERS_MAX 32
/* At most this many volumes are flushed at once, in one location and in all together.  The threads start on demand. */
#define LOCATION_SYNCERS 64
#define LOCATION_SYNCERS_ALL 1024

#define LOCATION_CLUSTER_NAME "dfs.cluster"
#define LOCATION_JOURNALS_NAME "dfs.collections"
/* Blocks held back so that deletes and a small vacuum still go through on a full disk: 262,144 tombstones at most. */
#define LOCATION_BALLAST_NAME "dfs.ballast"
#define LOCATION_BALLAST_BYTES (8u << 20)
/* The part of it that deletes leave. It holds one step of an in-place vacuum and its small files. */
#define LOCATION_BALLAST_VACUUM_BYTES (5u << 19)
/* How old figures of the file system may be. */
#define LOCATION_SPACE_AGE_MS 1000u
/* With -max 0 there are as many slots as whole volumes fit into the room.  For collections to come, most of which stay small, there
 * are always so many in all, and so many free ones while the disk has no more volumes than GiB of room.  However little is free,
 * that holds up to one volume for each LOCATION_SMALL_SLOT_BYTES of the disk's size, and at most LOCATION_SMALL_SLOTS_MAX. */
#define LOCATION_SLOTS_MIN 8u
#define LOCATION_SLOT_BYTES (1ull << 30)
#define LOCATION_SMALL_SLOT_BYTES (16u << 20)
#define LOCATION_SMALL_SLOTS_MAX 64u
/* There, up to this many volumes whose files are all deleted take no slot. */
#define LOCATION_EMPTIED_MAX 1024u

/* How much free space a write must leave: see the table in location_reserve.c. */
enum reserve_level { RESERVE_BLOB, RESERVE_CODED, RESERVE_NONE, RESERVE_LARGE, RESERVE_COPY, RESERVE_SMALL, RESERVE_LEVELS };

/* The state of location_ballast.c. */
struct ballast {
    pthread_mutex_t lock; /* guards the other fields and the file, so it is held over file calls and never taken on a loop */
    uint64_t bytes;       /* held back; 0 = there is no reserve */
    bool is_for_vacuum;   /* deletes have had their part */
    uint32_t loans;       /* location_ballast_lend() */
};

/* The state of location_space.c.  The first four are set before the directory joins the store. */
struct space_share {
    char pool[256];    /* mount_pool_of() */
    bool is_dataset;   /* of ZFS, whose size leaves out the other datasets of its pool */
    uint32_t project;  /* whose quota limits the directory, or 0 */
    uint64_t space_id; /* the same for directories with the same free space; 0 for one that has never been started */
    _Atomic uint64_t stored_bytes, capacity_bytes, overcommitted_bytes; /* as of the last maintenance */
    _Atomic uint64_t unwritten_bytes;    /* preallocated for the volumes of all directories in this space */
    _Atomic uint64_t counted_free_bytes; /* what was free when those were counted */
};

struct disk_location {
    struct store *store;            /* for its table of volumes */
    struct store_shared *shared;
    uint32_t index;
    char dir[VOLUME_PATH_MAX];      /* as opened, absolute */
    char dir_as_given[VOLUME_PATH_MAX];
    char uuid[STORE_UUID_MAX];      /* vol_dir.uuid */
    char placeholder_uuid[STORE_UUID_MAX]; /* is reported for the slot once the directory is released */
    char disk_type[DISK_TYPE_NAME_MAX + 1];
    struct min_free min_free;
    uint32_t disk;                  /* store_disk_of() */
    _Atomic(enum dir_state) state;
    atomic_bool awaited;
    struct disk_location *former;   /* had this slot before; freed with the store */
    struct volume **unlisted;       /* these four: store_directories.c */
    uint32_t unlisted_count;
    pthread_t closer;
    bool closer_started;
    struct cluster_mark cluster;    /* under lock */
    int dir_fd;                     /* O_PATH; identity: device and inode at opening */
    dev_t dev;
    ino_t ino;
    int lock_fd;                    /* one process per folder */
    bool read_only;                 /* nothing can be written here; as found at opening */
    bool is_in_memory;              /* on tmpfs or ramfs */
    uint32_t max_volumes;           /* as given; what it comes to: disk_location_max_volumes() */
    bool max_volumes_auto;
    atomic_uint volume_count;
    atomic_uint coded_count;        /* of those, as of the last maintenance; they take no slot */
    atomic_uint emptied_count;      /* likewise, those of volume_is_emptied() */
    atomic_uint moves;              /* running moves from or to this directory: store_move.h */
    atomic_uint switches;           /* moves to it that can no longer be cancelled, and whose volume is not in the table yet */
    atomic_bool low_space, offline;
    atomic_bool draining;           /* store_set_draining() */
    atomic_bool has_abandoned;      /* store_quarantine() has given up a volume here that it could not rename */
    _Atomic uint64_t full_below_bytes; /* free space at which a write has found no room, and a little more; 0 = none did */
    struct disk_monitor *monitor;
    atomic_bool monitored;          /* its threads run: only in a server */
    pthread_cond_t call_done;       /* these three: location_guard.c, under lock */
    uint32_t calls, abandoned_calls, abandoned_ordered_calls;
    atomic_bool maintaining;        /* a round of store_maintain() is under way here */
    uint32_t checkpoint_next;       /* and the one that is the first to get a checkpoint */
    atomic_bool writing_cluster;
    atomic_bool journal_names_saved;  /* location_journals.c */
    pthread_mutex_t names_lock;       /* held while those names are saved; guards the next two */
    char s3_collection[COLLECTION_NAME_MAX + 1]; /* for the expiry of the trash; "" if there is none */
    char fs_collection[COLLECTION_NAME_MAX + 1];
    uint64_t credit_bytes[RESERVE_LEVELS]; /* the writer may admit so much before it asks for the free space again */

    struct work_pool *readers;      /* cold reads, staging files, gzip */
    struct work_pool *syncers;      /* fdatasync of a batch's files side by side */
    struct work_pool *maintenance;  /* closes generations, builds maps anew: one thread */
    struct append_queue *appends;   /* the writer thread */
    struct writer_inbox *inbox;     /* and the way to it */
    struct writeback *writeback;
    struct disk_queue read_queue, upload_queues[WRITEBACK_LANES];
    struct tenant_load *tenants;
    struct shard_dir *shards;       /* location/shard_dir.h */
    struct journal_serial *serial;  /* journal_serial.h; NULL in a data directory */
    pthread_t loader;
    bool loader_started;
    pthread_mutex_t lock;           /* space and its age */
    struct disk_space space;        /* as last asked for */
    uint64_t space_at_ms;           /* 0 = never */
    struct space_share share;
    struct ballast ballast;
    _Atomic uint64_t garbage_bytes;                     /* store_note_garbage() */
    _Atomic uint64_t quarantine_bytes, redundant_bytes; /* store_note_quarantine() */
    _Atomic uint64_t requested_bytes;                   /* store_request_room() */
    atomic_bool request_keeps_undo;
    _Atomic uint64_t delete_rejected_ms; /* when a delete last found no space; 0 = never */
    _Atomic uint64_t grown_bytes;   /* appended outside of what was preallocated, since the last check */
    atomic_bool no_room_told;       /* "no room to preallocate" is said once */
    uint32_t identity_cursor;       /* next volume whose file is looked at */
    _Atomic uint64_t loaded, to_load;
    atomic_bool has_load_requests;  /* a volume has become is_requested since the loader last looked */
    _Atomic uint64_t upload_wait_ns; /* in upload_queues, summed since start */
    _Atomic uint64_t direct_bytes;  /* written past the page cache, since start */
    _Atomic uint64_t zeroed_bytes;  /* written ahead of the data, since start */
    _Atomic uint64_t lone_flushes;  /* slow ones that the writer did not hand over, since start */
    struct metric_histogram read_seconds, queue_seconds;
    _Atomic uint64_t suspicions; /* store_bad_read_count() */
    atomic_bool has_trash;       /* these five: location/trash_dir.h */
    _Atomic uint64_t trash_bytes, trash_losses;
    struct disk_location *next_trash;
    struct trash_guard trash_guard;
    pthread_mutex_t arrival_lock;   /* keeps a second arrival of a volume from starting between the renames of the first */
    pthread_mutex_t deferred_lock;  /* held for each step of vacuum/deferred_copy.c; taken before all other locks */
    atomic_bool has_deferred;       /* an in-place vacuum waits for store_vacuum_resume() */
    pthread_mutex_t vif_lock;       /* who changes a .vif here, and the mark that stands in it */
};

/* ---- disk_location.c ---- */
/* Slots left for new volumes; 0 when low, offline or draining, or when its disk is not healthy. */
uint32_t disk_location_free_slots(struct disk_location *loc);
uint32_t disk_location_max_volumes(struct disk_location *loc);
/* Whether one emptied volume fewer would be one free slot more. */
bool disk_location_counts_emptied(struct disk_location *loc);
/* Free and total bytes, at most LOCATION_SPACE_AGE_MS old; on a loop as old as they are (it never asks the file system). */
void disk_location_space(struct disk_location *loc, struct disk_space *out);
/* The same from the file system itself, and remembered.  Errors of disk_space().  Never on a loop. */
int disk_location_ask_space(struct disk_location *loc, struct disk_space *out);
/* The file system had no room for a write.  Asks it at once, so that the refusal tells how much there was; and whatever
 * -minFreeSpace says, a disk that has so little left counts as low until it has more.  Never on a loop. */
void disk_location_found_full(struct disk_location *loc);
/* Whether the folder still is the one that was opened: nothing is created when it is not (an unmounted disk leaves an empty
 * folder).  DFS_EUNAVAILABLE. */
int disk_location_verify(struct disk_location *loc);
/* "<folder>/<name>"; DFS_ETOOBIG.  Any thread. */
int disk_location_path(const struct disk_location *loc, const char *name, char out[VOLUME_PATH_MAX]);
/* 4 when the location holds volumes and all have 4-byte offsets, else as the store's options say. */
unsigned disk_location_offset_width(struct disk_location *loc);

/* Whether the store has given the directory up, so that nothing at its path may be touched.  Any thread. */
static inline bool disk_location_is_released(const struct disk_location *loc)
{
    return loc->state >= DIR_CLOSING;
}

/* The bit of enum volume_no_write that the state of the disk adds to all its volumes, or 0.  Any thread. */
static inline unsigned disk_location_no_write(const struct disk_location *loc)
{
    enum disk_state state = disk_monitor_state(loc->monitor);

    return state == DISK_HEALTHY ? 0 : state == DISK_STALLED ? VOLUME_DISK_STALLED : VOLUME_DISK_FAILED;
}

/* ---- location_guard.c ---- */
/* store_run_on_disk(). */
bool disk_location_run(struct disk_location *loc, const struct disk_job *job, void *arg);
/* Waits for all jobs, including those that went on without their callers. */
void disk_location_join_calls(struct disk_location *loc);

/* ---- location_open.c ---- */
/* Creates the folder if need be, locks it, reads or makes vol_dir.uuid, checks identity. */
int disk_location_open(struct store *store, const struct dir_spec *spec, struct disk_location **out, char why[DIR_WHY_MAX]);
/* Starts the threads of an open directory that is about to take that slot, and checks its space.  A failure is logged. */
int disk_location_start(struct disk_location *loc, uint32_t index);
/* Makes the entry of a directory that was released before the start, and had that id.  Touches no file.  DFS_ENOMEM. */
int disk_location_new_released(struct store *store, const struct dir_spec *spec, uint32_t index, const char *uuid,
                               struct disk_location **out);
/* Waits for the loader, and ends the writer. */
void disk_location_stop(struct disk_location *loc);
void disk_location_free(struct disk_location *loc);

/* ---- location_queues.c; any thread ---- */
/* Makes the queues and the counters of tenants.  DFS_ENOMEM: there is nothing to release. */
int location_queues_init(struct disk_location *loc);
/* disk_queue_drain() and disk_queue_release() for all of them. */
void location_queues_drain(struct disk_location *loc);
void location_queues_release(struct disk_location *loc);
/* The number of uploads that wait for their turns. */
uint32_t location_queued_uploads(struct disk_location *loc);
/* Identifies the volume's collection, which is the tenant of requests that name none. */
uint64_t volume_tenant_id(const struct volume *v);

/* ---- location_list.c ---- */
/* Adds a VOLUME_LOADING volume to the store for each .dat found (and cleans what a crash left of vacuums: see vacuum.h). */
int disk_location_list(struct disk_location *loc);
/* Adds the volume with that id, if there is a .dat of it here.  *out with a reference; DFS_ENOTFOUND, DFS_EEXIST. */
int disk_location_add(struct disk_location *loc, uint32_t id, struct volume **out);

/* ---- location_check.c ---- */
/* Identity and free space; sets low_space / offline and the volumes' bits, with hysteresis.  Maintenance, every few seconds. */
void disk_location_check(struct disk_location *loc);
/* Declares the directory low on space, until a check finds at least until_bytes free. `space` is logged. Never on a loop. */
void disk_location_set_low(struct disk_location *loc, const struct disk_space *space, uint64_t until_bytes);

/* ---- location_cluster.c ---- */
/* At opening: what dfs.cluster says. */
void location_cluster_read(struct disk_location *loc);
/* `uuid` has the bytes of that directory's vol_dir.uuid.  If they differ in one byte from the verified copy in dfs.cluster, this
 * corrects them and returns true.  An id that was replaced on purpose differs in many.  Blocks. */
bool location_cluster_correct_uuid(const char *dir, char uuid[UUID_BYTES]);

/* ---- location_reserve.c ---- */
/* -minFreeSpace, with the space that a re-encode of the disk's largest shards needs now. Any thread; no I/O. */
struct min_free disk_location_min_free(const struct disk_location *loc);
/* Decides whether a record of `bytes` may be appended to a volume with that role, after unwritten_bytes that were admitted before.
 * Evicts trash if necessary. Returns 0 or DFS_ENOSPC. Writer thread. */
int location_reserve_admit(struct disk_location *loc, enum collection_role role, uint64_t bytes, uint64_t unwritten_bytes,
                           struct reserve_claim claim);
/* The same for bytes that are added to a staging file. Never on a loop. */
int location_reserve_admit_staging(struct disk_location *loc, uint64_t bytes);

/* ---- location_ballast.c ---- */
/* Gives the reserve back to the file system, for tombstones on a full disk.  True: there was one, try again.  It is set up again
 * by disk_location_check() once there is room.  Writer or maintenance thread. */
bool location_ballast_release(struct disk_location *loc);
/* At opening: a reserve that is there already is ours, however little is free. */
void location_ballast_adopt(struct disk_location *loc);
/* Makes one of LOCATION_BALLAST_BYTES, less where less is free, none where there is one.  Maintenance, and at opening. */
void location_ballast_setup(struct disk_location *loc, uint64_t free_bytes);
/* Releases all but the part that is kept for vacuum, after a delete has found the disk full. Never on a loop. */
void location_ballast_release_for_deletes(struct disk_location *loc);
/* Releases missing_bytes or more for a vacuum, as far as there are any. Returns true if that includes the part for vacuum: deletes
 * of files are then rejected while they could take it, until location_ballast_take_back(). Never on a loop. */
bool location_ballast_lend(struct disk_location *loc, uint64_t missing_bytes);
/* Ends that, and allocates the part again if there is room. Never on a loop. */
void location_ballast_take_back(struct disk_location *loc);
/* Allocates that part again in a directory that is low on space, if it is gone and no vacuum needs the space. Maintenance. */
void location_ballast_review(struct disk_location *loc);
/* Returns DFS_ENOSPC if a tombstone could take the space that a vacuum was lent, or else 0. Writer thread. */
int location_ballast_admit_delete(struct disk_location *loc);
/* What location_ballast_release() would give.  Never on a loop. */
uint64_t location_ballast_bytes(struct disk_location *loc);

#endif
