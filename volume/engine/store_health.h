/* The engine's interface for background maintenance: the health of disks, and the scrub of one volume.
 *
 * Each data directory has a monitor, which notices when its disk hangs or fails. A thread that serves several directories does its
 * file I/O through store_run_on_disk(), so that one disk that hangs cannot stop it.
 *
 * The *scrub* reads a volume from the disk, verifies it, and repairs corrupt records in place from peer replicas. The server
 * decides when (volume/maintenance/DESIGN.md), with the help of the triggers below: readers report the corrupt records that they
 * meet, and the engine notices when another process has changed a volume's data file (.dat) or index (.idx). */
#ifndef DFS_VOLUME_ENGINE_STORE_HEALTH_H
#define DFS_VOLUME_ENGINE_STORE_HEALTH_H

#include <stdint.h>

#include "needle/bytes.h"
#include "volume/engine/store_replica.h"

/* ---- disks; any thread ---- */
/* Returns a number below STORE_LOCATIONS_MAX that identifies the directory's device or btrfs or ZFS pool, and stays the same while
 * the directory is in use. After a start, it is the index of the first directory on that disk. */
uint32_t store_disk_of(const struct store *s, uint32_t dir_index);
/* Returns the st_dev of the directory. */
uint64_t store_device_of(const struct store *s, uint32_t dir_index);

/* ---- disks that hang or fail; `index` is that of a data directory ---- */
/* Starts a monitor for each directory (net/sys/disk_monitor.h); without one a disk counts as healthy.  store_free() ends them.
 * DFS_ENOTHREAD. */
int store_monitor_disks(struct store *s);
/* Returns the errno with which the disk has failed, or 0 if the disk is healthy or merely hangs. Any thread. */
int store_disk_error(struct store *s, uint32_t index);
/* Returns a failed disk to service without waiting for its monitor's test I/O to succeed. Any thread. */
void store_clear_disk(struct store *s, uint32_t index);

/* A job that does file I/O in one directory, on behalf of a thread that also serves other directories. */
struct disk_job {
    void (*run)(void *arg);
    void (*release)(void *arg); /* frees what arg owns if the caller has given up waiting for the job; may be NULL */
    size_t arg_bytes;
    uint32_t timeout_ms; /* 0 = the caller waits until the disk is found to hang */
    bool is_ordered;     /* the job may not start while an earlier ordered job, whose caller gave up, still runs */
};
/* Runs the job on a copy of *arg, and copies the result back. Returns false if the disk hangs or the timeout expires. The job
 * has then not started or continues in the background, so whatever *arg points to must live until the store stops. Blocks. */
bool store_run_on_disk(struct store *s, uint32_t index, const struct disk_job *job, void *arg);
/* Replaces a file atomically, as an ordered job, so that the directory cannot be taken out of use meanwhile. Empty content removes
 * the file. DFS_ENOMEM; DFS_EUNAVAILABLE: the directory is gone, or the disk hangs and the file may still be replaced. Blocks. */
[[nodiscard]] int store_replace_file(struct store *s, uint32_t index, const char *path, struct bytes content);

/* ---- scrub triggers ---- */
/* A subset of a volume. Each key belongs to a *bucket* (digest_bucket_of()), and this has one bit for each bucket. */
struct scrub_part {
    uint64_t bits[DIGEST_BUCKETS / 64];
};

static inline void scrub_part_add(struct scrub_part *p, uint32_t bucket)
{
    p->bits[bucket / 64] |= 1ull << bucket % 64;
}

static inline bool scrub_part_has(const struct scrub_part *p, uint32_t bucket)
{
    return (p->bits[bucket / 64] >> bucket % 64 & 1) != 0;
}

/* Returns a counter that increases whenever a reader finds a corrupt or unreadable record in the directory. Any thread. */
uint64_t store_bad_read_count(struct store *s, uint32_t dir_index);
/* Adds to *part the buckets in which readers found corrupt or unreadable records since the last call. Returns false if *part had
 * all of them already. Any thread. */
bool store_take_suspects(struct store *s, uint32_t volume_id, struct scrub_part *part);
/* Returns the time of the last change (st_ctim) of the volume's .dat; 0 = unknown. May be called after store_stop(). Blocks. */
uint64_t store_volume_changed_ns(struct store *s, uint32_t volume_id);
/* Returns whether another process has appended to the .dat or .idx, or has truncated, replaced or removed the .idx. Reads only
 * the tail of the .dat. Blocks; must not be called after store_stop(). */
bool store_files_changed(struct store *s, uint32_t volume_id);
/* Returns the id of the volume whose .dat or .idx has this file name; 0 for any other file. Does no I/O. */
uint32_t store_volume_of_file(struct bytes name);

/* ---- the scrub ---- */
/* Receives a record that fetch() got from a peer replica, and returns 0 if the scrub has used it. */
typedef int scrub_use_fn(void *arg, struct bytes record);

/* The options, callbacks and results of one scrub of one volume. */
struct scrub_pass {
    uint32_t volume_id;
    const struct scrub_part *part; /* the buckets to scrub; NULL = the whole volume; an empty part = only the index */
    bool same_times;               /* the peers store each record with the same append time as this replica */
    /* Limits the rate of the pass: receives the number of bytes read or fetched, and may sleep. An error cancels the pass. */
    int (*pace)(void *arg, uint64_t bytes);
    /* Fetches a copy of a damaged record: passes each peer's live record of the key to use() until that returns 0. DFS_ENOTFOUND:
     * all peers responded and none was used. Any other error says why a peer was unreachable. NULL without replicas. */
    int (*fetch)(void *arg, uint64_t key, scrub_use_fn *use, void *use_arg);
    /* Called for each fault that the scrub finds; `what` is a sentence about it. key is 0 unless the fault is in one stored
     * file. */
    void (*found)(void *arg, uint64_t key, bool repaired, const char *what);
    void *arg;

    /* out */
    uint64_t entry_count;
    struct scrub_part left; /* buckets with unrepaired faults */
    uint32_t lost_count;    /* the number of damaged live records for which no source has supplied an intact copy */
    uint64_t lost_key;      /* the key of one such record */
    bool needs_all;         /* the remaining faults need a pass over the whole volume */
    bool needs_sum;         /* the replica's sum of hashes is unknown or outdated: call store_replica_compute_digest() */
    bool meta_changed;      /* a record's metadata, such as its name, has changed, and was accepted as no peer has another value */
    bool irreparable;       /* in-place repair is impossible: the replica must be rebuilt */
};
/* Scrubs a volume: reads its records with direct I/O, and overwrites each corrupt one with an intact copy of the same version.
 * Writes and vacuums continue. Only one pass may run per volume. Blocks. DFS_ESTALE: the volume was vacuumed or closed meanwhile.
 * DFS_EBUSY: index entries are waiting to be written to the .idx. Also returns the errors of store_replica.h and of pace(). */
int store_scrub(struct store *s, struct scrub_pass *pass);

#endif
