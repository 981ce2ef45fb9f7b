/* The holder's side of the file system: runs the calls of net/pb/fs.proto as transactions on a partition.  DESIGN.md has the rows.
 * Everything here runs on the loop of the journal client. */
#ifndef DFS_GATEWAY_FS_STORE_STORE_H
#define DFS_GATEWAY_FS_STORE_STORE_H

#include "gateway/fs/store/lease_counts.h"
#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/pb/fs.pb-c.h"

struct fs_txn;

/* What the partitions of one gateway share.  The owner zeroes it, sets the first fields, and keeps it until the partitions are
 * freed. */
struct fs_store {
    struct loop *loop;
    double undo_days;                /* for which the trash and removed file systems are kept; at least an hour counts */
    _Atomic uint64_t reads, changes; /* the calls that have got a result; any thread may read them */
    /* Called in a transaction, every second while PlanCleaning has work for that partition.  May be NULL. */
    void (*clean)(void *arg, uint32_t partition, uint64_t file_system);
    void *clean_arg;
    /* The same for PlanDrain, and also as soon as a pass is due. */
    void (*drain)(void *arg, uint32_t partition, uint64_t file_system);
    void *drain_arg;
    /* Serves an ObjectCall, with the conventions of txn.h.  May be NULL. */
    int (*serve_objects)(struct fs_txn *t);
    _Atomic uint64_t deferred_commits;   /* any thread may read these two */
    _Atomic uint64_t deferred_bytes;     /* of all partitions, as of their last fs_space_sweep() */
    _Atomic uint64_t buffered_changes;   /* that batches have applied; any thread may read these two */
    _Atomic uint64_t conflicts;          /* among them */
    struct fs_lease_counts leases;       /* of all partitions */
    const struct partitions *partitions; /* which it serves */
    struct request_results *results;     /* gets the bytes that the mounts report; may be NULL */
    struct client_load *load;            /* gateway/client_load.h; may be NULL */
    struct reservations *reservations;   /* gateway/fs/base/reservations.h; may be NULL */

    /* private */
    uint64_t room_expected_until_ms; /* by clock_mono_ms() */
    struct fs_holder *holders[PARTITIONS_MAX];
};

/* For partitions_options.service, with a `count` of PARTITIONS_MAX.  Its `arg` is the struct fs_store. */
extern const struct partition_service fs_store_service;

/* Counts a needle that is about to be written for a key, of which `permit` is that of the task.  Returns false instead if the key
 * has a quota, and has left too many needles uncommitted. */
bool fs_store_admit_needle(struct fs_store *store, uint32_t partition, const Fs__Key *permit, uint32_t bytes);
/* Takes that back, because the write has failed. */
void fs_store_cancel_needle(struct fs_store *store, uint32_t partition, const Fs__Key *permit, uint32_t bytes);
/* Keeps a snapshot plan from removing that pin for the next hours, if this gateway holds the partition. */
void fs_store_note_snapshot_use(struct fs_store *store, uint32_t partition, const char *pin);

/* Runs a call that reads in a transaction on a checkpoint, and returns what map_call.run() must.  Call.client is ignored, no lock
 * conflicts, and the feed has the id 1 and stays empty.  A change gets the error EROFS.  `key` is a permit, or NULL.  The call is
 * confined to `scope`, the subvolume of the checkpoint's pin, unless that is 0.  The key is of no other subvolume. */
int fs_store_serve_snapshot(struct map_txn *t, const Fs__Key *key, uint64_t scope, struct bytes request);
/* Reads the ACTIVE subvolume with that id, or for 0 with that name, in such a transaction.  *out is in the arena and has its
 * counters, or is NULL if there is none.  Returns what map_call.run() must. */
int fs_store_read_subvolume(struct map_txn *map, uint64_t id, const char *name, struct arena *arena, Fs__Subvolume **out);

#endif
