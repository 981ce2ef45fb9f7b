/* A volume as one copy among several: which writes it refuses, its digest, and versions that come from a sister.
 *
 * A version of a needle is a record or a tombstone, known by its append time.  The digest is the sum modulo 2^64 of a hash of each
 * live needle (key, cookie, Size, checksum, append time), so order, dead bytes and tombstones leave no trace in it.  A cut is a
 * time; the digest as of a cut leaves out what versions with later times have changed.
 *
 * Calls block unless they say otherwise, and may bring DFS_ENOVOLUME, DFS_ELOADING, DFS_EUNAVAILABLE, DFS_EIO and DFS_ENOMEM. */
#ifndef DFS_VOLUME_ENGINE_STORE_REPLICA_H
#define DFS_VOLUME_ENGINE_STORE_REPLICA_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

struct store;

/* ---- which writes it takes ---- */
struct replica_guard {
    uint32_t generation; /* writes that name an older one, or none, are refused; 0 = it is in no strict set */
    bool backfilling;    /* it takes no undos: it cannot know what a write has replaced */
    bool awaits;         /* vacuum keeps the tombstones from behind the cut that was agreed on when this began */
};
/* Holds for all that the writer takes from now on; also for a volume that is still loading or not here yet, and across unmount
 * and mount.  It is not kept on the disk.  Any thread; does not block. */
int store_replica_guard(struct store *s, uint32_t volume_id, struct replica_guard guard);
/* Closes the time up to time_ns for all that the writer takes from now on.  Any thread; does not block. */
void store_replica_close_async(struct store *s, uint32_t volume_id, uint64_t time_ns);

/* ---- the digest ---- */
#define WATERMARK_STEP_NS (1ull << 28)
#define WATERMARK_STEPS   128u
#define DIGEST_BUCKETS    512u

/* Keys are handed out in order, so neighbours lie near each other in the file: they share a bucket. */
static inline uint32_t digest_bucket_of(uint64_t key)
{
    return (uint32_t)(((key >> 6) * 0x9e3779b97f4a7c15ull) >> 55);
}

/* Copies that SeaweedFS has made of one upload differ in their times, by a little, and may differ in Size.  So the hash of an
 * inherited record has no Size, and only this much of its time: 18 minutes. */
static inline uint64_t digest_coarse_time(uint64_t time_ns)
{
    return time_ns >> 40;
}

struct replica_facts {
    bool summed;        /* the digest is known; else store_replica_compute_digest() */
    uint64_t digest;    /* of all that is published */
    uint64_t opening;   /* differs each time that the volume is opened */
    uint64_t changes;   /* rises with each version that is stored */
    uint64_t newest_ns; /* no version here is later */
    uint64_t closed_ns; /* writes and undos up to this time are refused; an opening closes the time before it */
    uint64_t agreed_ns; /* all members had the same as of this cut; 0 = never */
    uint64_t forgot_ns; /* every tombstone with a later time is still on record */
    uint64_t opened_ns; /* before this, somebody may have put other files in its place */
    uint64_t inherited_ns; /* earlier records are inherited; only copies with the same have digests that compare */
};
/* Any thread; does not block. */
int store_replica_facts(struct store *s, uint32_t volume_id, struct replica_facts *out);

/* Closes the cut, waits for what the writer has accepted, and tells the digest as of the cut (digest may be NULL).  That can be had
 * for any cut from newest_ns on, and for multiples of WATERMARK_STEP_NS up to WATERMARK_STEPS before it but not from before the
 * opening: else DFS_ESTALE.  DFS_ENOTFOUND: not summed.  The cut is closed in both cases. */
int store_replica_close(struct store *s, uint32_t volume_id, uint64_t watermark_ns, uint64_t *digest);
/* The digest of each bucket as it is now.  DFS_ENOTFOUND: not summed. */
int store_replica_buckets(struct store *s, uint32_t volume_id, uint64_t out[DIGEST_BUCKETS]);
/* Notes an agreed cut.  It is on the disk with the next checkpoint, and before vacuum drops a tombstone for it.  DFS_ESTALE: the
 * guard has another generation. */
int store_replica_agree(struct store *s, uint32_t volume_id, uint32_t generation, uint64_t watermark_ns);
/* Raises forgot_ns, on the disk too: a copy lacks the tombstones that its source had dropped. */
int store_replica_forget(struct store *s, uint32_t volume_id, uint64_t time_ns);
/* Raises inherited_ns, after which the digest is unknown. */
int store_replica_inherit(struct store *s, uint32_t volume_id, uint64_t time_ns);
/* Computes the digest from the files while writes go on, and keeps that one.  pace() is told the bytes read, may sleep, and ends
 * the work by an error.  *differed: there was another one before.  DFS_ESTALE: a damaged record was replaced meanwhile;
 * DFS_ECORRUPT: the files lack needles of the map.  A few records that cannot be read count as a sister would get them by
 * `salvages` (store_entries.h). */
int store_replica_compute_digest(struct store *s, uint32_t volume_id, int (*pace)(void *arg, uint64_t bytes), void *arg,
                                 bool *differed);

/* ---- versions from a sister ---- */
struct replica_version {
    uint64_t key;
    struct bytes record; /* as it stands in the sister's .dat; empty: a tombstone */
    uint64_t time_ns;    /* of a tombstone; 0: the sister has no record of the key */
    bool as_it_is;       /* stored although its data do not verify: no copy is sound */
    int rc;              /* out: 0 stored; DFS_EEXIST: what is here is the same, or wins; DFS_ECORRUPT */
};
struct merge_terms {
    uint32_t generation; /* these two as they were before the versions were fetched */
    uint64_t agreed_ns;
    /* What is here gives way if its time is up to this: the cut, for a filling member; else 0.  Behind that the later time wins, of
     * equal ones the greater checksum, and a record beats a tombstone.  Where records have no times (versions 1 and 2), all gives
     * way but what was written behind this cut; with 0, only a damaged record does. */
    uint64_t yields_ns;
};
/* Verifies the records and appends those that win, byte for byte; they are on the disk when it returns.  Closed cuts, cookies, a
 * seal and an operator's mark do not hold them back.  Of several versions of a key the last one counts.  A record here that does
 * not verify gives way to a sound one of the same time.  DFS_ESTALE: the terms have changed; DFS_ENOSPC; DFS_EREADONLY;
 * DFS_EBUSY: try again.  After an error some may be stored. */
int store_replica_merge(struct store *s, uint32_t volume_id, const struct merge_terms *terms, struct replica_version *v,
                        uint32_t count);

#endif
