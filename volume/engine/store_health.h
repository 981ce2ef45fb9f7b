/* What the server's own upkeep needs of the engine: how a disk is doing, and the scrub of one volume. */
#ifndef DFS_VOLUME_ENGINE_STORE_HEALTH_H
#define DFS_VOLUME_ENGINE_STORE_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "volume/engine/store_replica.h"

/* ---- disks; any thread ---- */
/* The first folder that lies on the same device: its index stands for the disk. */
uint32_t store_disk_of(const struct store *s, uint32_t dir_index);
/* A number that rises whenever a client's write is paced on that disk, or a read takes long there. */
uint64_t store_disk_contention(struct store *s, uint32_t disk);

/* ---- disks that hang or fail; `index` is that of a data directory ---- */
/* Starts a monitor for each directory (net/sys/disk_monitor.h); without one a disk counts as healthy.  store_free() ends them.
 * DFS_ENOTHREAD. */
int store_monitor_disks(struct store *s);
/* The errno with which the disk has failed; 0 for one that is healthy, or whose calls do not return.  Any thread. */
int store_disk_error(struct store *s, uint32_t index);
/* Returns a failed disk to service without waiting for its probes.  Any thread. */
void store_clear_disk(struct store *s, uint32_t index);

/* File calls in one directory, for a thread that serves the other directories too. */
struct disk_job {
    void (*run)(void *arg);
    void (*release)(void *arg); /* frees what arg owns when the caller does not get it back; may be NULL */
    size_t arg_bytes;
    uint32_t timeout_ms; /* 0 = the caller waits until the disk is found to hang */
};
/* Runs the job on a copy of *arg, and copies that back.  False: the disk hangs, or the time is over.  The job has then not been
 * started, or goes on without the caller, so *arg must not point at anything that ends before the store stops.  Blocks. */
bool store_run_on_disk(struct store *s, uint32_t index, const struct disk_job *job, void *arg);

/* ---- reasons for a scrub ---- */
/* A part of a volume, by the buckets of its digest. */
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

/* A number that rises whenever a reader meets a record in that folder that is corrupt or cannot be read.  Any thread. */
uint64_t store_bad_read_count(struct store *s, uint32_t dir_index);
/* Adds where readers have met such records since the last call.  False: *part had all of that already.  Any thread. */
bool store_take_suspects(struct store *s, uint32_t volume_id, struct scrub_part *part);
/* When its .dat was last changed by anybody (st_ctim); 0 = not known.  Also after store_stop().  Blocks. */
uint64_t store_volume_changed_ns(struct store *s, uint32_t volume_id);
/* Whether another process has appended to its .dat or .idx, or has truncated, replaced or removed its .idx.  Reads no more than the
 * end of the .dat.  Blocks; not after store_stop(). */
bool store_files_changed(struct store *s, uint32_t volume_id);
/* The volume whose .dat or .idx has that name; 0 = it is another file.  Pure. */
uint32_t store_volume_of_file(struct bytes name);

/* ---- the scrub ---- */
typedef int scrub_use_fn(void *arg, struct bytes record);

struct scrub_pass {
    uint32_t volume_id;
    const struct scrub_part *part; /* NULL: all of it; an empty one: only the index */
    bool same_times;               /* sisters have each version with the same append time */
    /* Is told the bytes read or fetched, may sleep, and ends the pass by an error. */
    int (*pace)(void *arg, uint64_t bytes);
    /* Shows the live record of each sister to use(), until that returns 0.  DFS_ENOTFOUND: all have answered, and none was used;
     * else why one could not be asked.  NULL: the volume is to have no other copy. */
    int (*fetch)(void *arg, uint64_t key, scrub_use_fn *use, void *use_arg);
    /* A fault, in a sentence.  key 0: it is not that of one file. */
    void (*found)(void *arg, uint64_t key, bool repaired, const char *what);
    void *arg;

    /* out */
    uint64_t rows;
    struct scrub_part left; /* where faults are left */
    bool needs_all;         /* what is left cannot be mended by a pass over a part */
    bool needs_sum;         /* the digest is unknown, or the files are to be believed against it: store_replica_compute_digest() */
    bool meta_changed;      /* a name or the like has changed, and no sister has it otherwise: it counts as it is */
    bool irreparable;       /* it cannot be mended in its place: only a new copy helps */
};
/* Reads the records past the page cache, and writes the same version over each one that is corrupt.  Writes and vacuums go on.  One
 * pass at a time for a volume.  Blocks.  DFS_ESTALE: the volume was vacuumed or closed meanwhile; DFS_EBUSY: rows wait for the
 * .idx; the errors of store_replica.h and of pace(). */
int store_scrub(struct store *s, struct scrub_pass *pass);

#endif
