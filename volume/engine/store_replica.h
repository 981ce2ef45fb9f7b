/* The engine's interface for replication: which writes a replica rejects, its digest, and merging versions from a peer replica.
 *
 * A *needle* is a stored file. Its *versions* are records and *tombstones* (deletes), identified by their append times. A *vacuum*
 * rewrites a volume without its dead records. The *digest* is the sum modulo 2^64 of a hash of each live needle (key, cookie, size,
 * checksum, append time), so it does not depend on order, dead bytes or tombstones. The writer updates it with each write. It is
 * kept in *buckets* of keys, so that a difference can be narrowed down.
 *
 * Replicas receive the same writes at slightly different moments, so their current digests rarely match under load. They are
 * compared as of a *watermark* instead. That is a timestamp, and the digest as of a watermark excludes the changes made by later
 * versions. The server (volume/repair/DESIGN.md) uses these calls in this order:
 *   1. store_replica_close() makes each replica reject writes up to the watermark, which is then *closed*, and returns its digest.
 *   2. If the digests differ, store_replica_buckets() and store_entries.h find the versions that differ, and store_replica_merge()
 *      stores those that win.
 *   3. Once the digests are equal, store_replica_agree() records the watermark as *agreed*: all replicas were equal there. Vacuum
 *      keeps the tombstones after it, because a peer may still lack them.
 *
 * Calls block unless noted otherwise, and may return DFS_ENOVOLUME, DFS_ELOADING, DFS_EUNAVAILABLE, DFS_EIO and DFS_ENOMEM. */
#ifndef DFS_VOLUME_ENGINE_STORE_REPLICA_H
#define DFS_VOLUME_ENGINE_STORE_REPLICA_H

#include <stdint.h>

#include "needle/bytes.h"

struct store;

/* ---- admission of writes ---- */
/* The *guard*: what a replica must know of its replica set to accept or reject a write. The set's *generation* is a number that
 * rises when its members change. */
struct replica_guard {
    uint32_t generation; /* writes with an older generation, or none, are rejected; 0 = generations are not checked */
    /* The replica is still being filled from a peer. It rejects *rollbacks*, which undo a failed write, because it cannot know what
     * that write replaced. */
    bool backfilling;
    bool awaits;         /* a peer is offline, so vacuum keeps the tombstones after the watermark agreed before that */
};
/* Sets the guard for all writes that the volume accepts from now on. It also applies to a volume that is still loading or not here
 * yet, and survives unmount and mount. It is not stored on disk. Any thread; does not block. */
int store_replica_guard(struct store *s, uint32_t volume_id, struct replica_guard guard);
/* Raises the closed watermark to time_ns for all writes that the volume accepts from now on. Any thread; does not block. */
void store_replica_close_async(struct store *s, uint32_t volume_id, uint64_t time_ns);

/* ---- the digest ---- */
/* To compute its digest as of a recent watermark, a replica keeps the digest's changes for the last WATERMARK_STEPS steps of time.
 * A step is about a quarter of a second. */
#define WATERMARK_STEP_NS (1ull << 28)
#define WATERMARK_STEPS   128u
#define DIGEST_BUCKETS    512u

/* Returns the digest bucket of a key. Each run of 64 adjacent keys shares a bucket, because keys are assigned in order, so their
 * records are close together in the file. */
static inline uint32_t digest_bucket_of(uint64_t key)
{
    return (uint32_t)(((key >> 6) * 0x9e3779b97f4a7c15ull) >> 55);
}

/* Rounds an append time to 18 minutes, for the hash of a record that SeaweedFS wrote, which is one from before inherited_ns. Its
 * replicas of one upload differ slightly in append time and may differ in size, so that hash omits the size too. */
static inline uint64_t digest_coarse_time(uint64_t time_ns)
{
    return time_ns >> 40;
}

/* The digest and the watermarks of a replica at one moment. */
struct replica_facts {
    bool summed;           /* the digest is known; if not, call store_replica_compute_digest() */
    uint64_t digest;       /* the current digest, which covers all versions that readers can see */
    uint64_t opening;      /* a number that changes each time the volume is opened */
    uint64_t changes;      /* a counter that increases with each stored version */
    uint64_t newest_ns;    /* upper bound on the time of any version here */
    uint64_t closed_ns;    /* closed watermark: writes up to it are rejected; opening the volume raises it to the present */
    uint64_t agreed_ns;    /* agreed watermark; 0 = none yet */
    uint64_t forgot_ns;    /* tombstones up to this time may have been dropped, but no later one */
    uint64_t opened_ns;    /* when the volume was opened; until then, someone may have replaced its files */
    uint64_t inherited_ns; /* SeaweedFS wrote the records before this time; digests are comparable only if it is equal */
};
/* Copies the replica's current facts to *out. Any thread; does not block. */
int store_replica_facts(struct store *s, uint32_t volume_id, struct replica_facts *out);

/* Closes the watermark, waits for the writes that were already accepted, and sets *digest, which may be NULL, to the digest as of
 * the watermark. That is available for any watermark from newest_ns on, and for multiples of WATERMARK_STEP_NS up to
 * WATERMARK_STEPS before newest_ns, but not from before the volume was opened; otherwise DFS_ESTALE. DFS_ENOTFOUND: the digest is
 * unknown. The watermark is closed in spite of either error. */
[[nodiscard]] int store_replica_close(struct store *s, uint32_t volume_id, uint64_t watermark_ns, uint64_t *digest);
/* Returns the current digest of each bucket. DFS_ENOTFOUND: the digest is unknown. */
int store_replica_buckets(struct store *s, uint32_t volume_id, uint64_t out[DIGEST_BUCKETS]);
/* Records an agreed watermark. It is saved to disk a little later, and always before vacuum drops a tombstone because of it.
 * DFS_ESTALE: the guard has a different generation. */
[[nodiscard]] int store_replica_agree(struct store *s, uint32_t volume_id, uint32_t generation, uint64_t watermark_ns);
/* Records durably that tombstones up to time_ns may be missing (forgot_ns). A replica that was filled from a peer needs this,
 * because it lacks the tombstones that its source had already dropped. */
int store_replica_forget(struct store *s, uint32_t volume_id, uint64_t time_ns);
/* Raises replica_facts.inherited_ns. That changes the hash of records, so the digest is unknown afterwards. */
[[nodiscard]] int store_replica_inherit(struct store *s, uint32_t volume_id, uint64_t time_ns);
/* Recomputes the digest from the files while writes continue, and stores the result. pace() receives the number of bytes read, may
 * sleep, and cancels by returning an error. *differed is set if the previous digest was different. DFS_ESTALE: a damaged record was
 * replaced meanwhile. DFS_ECORRUPT: the index has needles that the files lack. A limited number of records may have unreadable
 * pages. They are hashed with filler bytes in those pages, just as a peer would receive them (`salvages` in store_entries.h). */
int store_replica_compute_digest(struct store *s, uint32_t volume_id, int (*pace)(void *arg, uint64_t bytes), void *arg,
                                 bool *differed);

/* ---- versions from a peer replica ---- */
/* A record or a tombstone that was fetched from a peer replica. */
struct replica_version {
    uint64_t key;
    struct bytes record; /* raw bytes from the peer's .dat; empty for a tombstone */
    uint64_t time_ns;    /* the time of a tombstone; 0 = the peer has no version of the key at all */
    bool as_it_is;       /* store the record despite a wrong checksum, because no replica has an intact one */
    int rc;              /* out: 0 = stored; DFS_EEXIST: the local version is equal or wins; DFS_ECORRUPT */
};
/* The state of the replica set under which versions were fetched, and the rule by which they win. */
struct merge_terms {
    uint32_t generation; /* the set's generation before the versions were fetched */
    uint64_t agreed_ns;  /* the agreed watermark at that time */
    /* Local versions up to this time always lose. It is the watermark for a replica that is being filled from a peer, and otherwise
     * 0. After it, the later time wins; on equal times the greater checksum wins, and a record wins over a tombstone. In volumes of
     * formats 1 and 2, which store no times, every local version loses unless it was written after this time; with 0, only a
     * damaged record loses. */
    uint64_t yields_ns;
    /* The merge may use a part of the disk's reserved space, because a new erasure coding of the volume waits for this repair. */
    bool has_shard_set;
};
/* Verifies a peer's versions, and appends those that win, byte for byte. They are durable on return. A closed watermark, another
 * cookie in the file id, a full volume and an operator's read-only flag do not prevent this. Of several versions of a key, only the
 * last is used. A corrupt local record is replaced by an intact one with the same time. DFS_ESTALE: the terms have changed.
 * DFS_EBUSY: try again. DFS_ENOSPC, DFS_EREADONLY. After an error, some versions may have been stored. */
[[nodiscard]] int store_replica_merge(struct store *s, uint32_t volume_id, const struct merge_terms *terms,
                                      struct replica_version *v, uint32_t count);

#endif
