/* The digest state of a replica: its digest, its watermarks, and the times of recent tombstones. It does no I/O. Internal to the
 * engine. Unless noted otherwise, only the thread that opens the volume uses it, and after that only the writer thread.
 *
 * The digest is the sum of a hash of each live record, and replicas compare it as of a *watermark*, a timestamp (store_replica.h).
 * The writer adds the change of each stored version to the digest, to the key's bucket, and to the *step* of a ring buffer that
 * covers the version's time. The digest as of a recent watermark is then the current one minus the later steps.
 *
 * A *version* is a record of a key, or a *tombstone*, which records its delete. A watermark is *closed* once the replica rejects
 * writes up to it, and *agreed* once all replicas had the same digest for it. A *peer* is another replica. A *view* is an open
 * reader of the index for repair (replica_view.h). *Vacuum* rewrites the volume without its dead records.
 *
 * The table `recent` has the times of recent tombstones, which the map lacks. With it, the writer can order a late write against a
 * delete without reading the disk. Other threads see a copy of the figures, which digest_state_publish() refreshes.
 *
 * INVARIANTS
 * 1. digest is the sum of the buckets. If `summed` is set, it is also the sum over the live needles.
 * 2. No version is later than newest_ns, and agreed_ns <= closed_ns.
 * 3. A key's last tombstone is in `recent`, or no later than recent_from_ns. In versions 1 and 2, so is its last write. */
#ifndef DFS_VOLUME_ENGINE_DIGEST_DIGEST_STATE_H
#define DFS_VOLUME_ENGINE_DIGEST_DIGEST_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "volume/engine/base/key_table.h"
#include "volume/engine/base/needle_value.h"
#include "volume/engine/digest/digest_file.h"

#define DIGEST_STEPS           (WATERMARK_STEPS + 1u)
/* The most entries in `recent`, which then takes 2 MB. An agreed watermark removes the entries up to its time. */
#define DIGEST_RECENT_MAX      65536u
/* While a peer is offline, vacuum keeps the tombstones after the agreed watermark, and also those from this long before it. The
 * watermark that the peer has saved on its disk may be one checkpoint older than the local one. */
#define DIGEST_AWAIT_MARGIN_NS (300ull * 1000000000u)

/* Tracks the changes to a volume while its digest is being computed from its records, because that computation must know which
 * records were live when it started. */
struct digest_watch {
    struct digest_watch *next;
    uint64_t dat_bytes;                 /* length of the .dat at the start */
    struct needle_map *replaced;        /* records before that offset that have died since */
    int rc;                             /* nonzero if a change could not be tracked */
    uint64_t corrected[DIGEST_BUCKETS]; /* corrections by other computations since the start */
};

struct digest_state {
    struct digest_persistent kept;
    uint64_t digest, opening, opened_ns, changes;
    uint64_t guessed_ns;          /* the time up to which tombstones may be missing, if guessed from the .dat's mtime; else 0 */
    uint64_t last_record_ns;      /* time of the last record in the .dat when the volume was opened */
    uint64_t entry_count;         /* entries of the .idx, including unwritten ones */
    uint64_t steps[DIGEST_STEPS]; /* ring buffer: the change of the digest in each WATERMARK_STEP_NS */
    uint64_t steps_from_ns;       /* the ring does not cover watermarks before this */
    struct key_table recent;
    uint64_t recent_from_ns;
    uint64_t recent_drops; /* increases whenever `recent` drops or misses an entry */
    struct digest_watch *watches;

    /* any thread */
    _Atomic uint64_t guard; /* the struct replica_guard, which says what writes are accepted, packed into one word */
    _Atomic uint64_t era;   /* changes when the replica is opened or refilled, so that older writes cannot be rolled back */
    _Atomic uint64_t closed_ns;
    _Atomic uint64_t held_until_ms; /* vacuum is blocked until this time, which digest_state_hold() sets */
    atomic_uint views;
    atomic_bool unsaved;           /* the state must be saved with a checkpoint even if nothing was appended */
    atomic_bool lost_stubs; /* opening found a pointer to an erasure-coded record whose key is unknown; a conversion clears this */
    pthread_mutex_t lock;          /* protects `shown`; taken last */
    struct replica_facts shown;
};

/* Returns whether a record can have this time. A time over a year ahead counts as corruption, which no checksum would reveal, and
 * must not advance the clocks of the replicas. */
static inline bool append_time_is_plausible(uint64_t time_ns, uint64_t now_ns)
{
    return time_ns <= now_ns || (time_ns - now_ns) / 1000000000u <= 365ull * 86400;
}

/* Returns an empty state, or NULL if memory is exhausted. */
struct digest_state *digest_state_new(void);
void digest_state_free(struct digest_state *state);
/* Initializes the state from `kept`, which covers entry_count index entries, when the volume is opened. */
void digest_state_begin(struct digest_state *state, const struct digest_persistent *kept, uint64_t entry_count);
/* CHECKs invariants 1 and 2 as far as is possible without I/O, so that an inconsistent state never reaches the disk. */
void digest_state_check(const struct digest_state *state);
/* Makes changes visible to digest_state_facts(). */
void digest_state_publish(struct digest_state *state);

/* ---- any thread ---- */
/* Copies the figures as of the last digest_state_publish(), with the current closed watermark. */
void digest_state_facts(struct digest_state *state, struct replica_facts *out);
/* Packs a guard, which says what writes the replica accepts, into one word for digest_state_set_guard(). The word is never 0. */
uint64_t digest_state_guard_pack(struct replica_guard guard);
void digest_state_set_guard(struct digest_state *state, uint64_t packed);
struct replica_guard digest_state_guard(const struct digest_state *state);
/* Raises the closed watermark to time_ns. */
void digest_state_close(struct digest_state *state, uint64_t time_ns);
/* Blocks vacuum for the next hold_ms. */
void digest_state_hold(struct digest_state *state, uint32_t hold_ms);
/* Returns whether vacuum is blocked, because a view is open or the time of digest_state_hold() has not passed. */
bool digest_state_is_being_read(const struct digest_state *state);

/* ---- versions ---- */
/* Accounts for a new index entry: a version with this time has changed the digest by `delta`. */
void digest_state_add(struct digest_state *state, uint64_t key, uint64_t time_ns, uint64_t delta);
/* Changes the digest without an index entry or a time. */
void digest_state_adjust(struct digest_state *state, uint32_t bucket, uint64_t delta);
/* Reports that versions up to time_ns have arrived otherwise than by digest_state_add(), so that the digest as of an earlier
 * watermark can no longer be given. */
void digest_state_skip_to(struct digest_state *state, uint64_t time_ns);
/* Reports that the live record `old` is about to be overwritten or deleted. `known` says that the caller subtracts its correct hash
 * from the digest. Without `known`, the digest becomes unknown. */
void digest_state_replace(struct digest_state *state, uint64_t key, const struct needle_value *old, bool known);
/* Raises kept.inherited_ns, before which records are hashed without their size and exact time. The digest then becomes unknown. */
void digest_state_inherit(struct digest_state *state, uint64_t time_ns);
/* Notes the time of a new version of the key in `recent`, to maintain invariant 3. If `wanted` is false, nobody will look the time
 * up, so the table is emptied and only recent_from_ns advances. */
void digest_state_remember(struct digest_state *state, uint64_t key, uint64_t time_ns, bool wanted);
/* Removes the times up to time_ns from `recent`. */
void digest_state_drop_recent(struct digest_state *state, uint64_t time_ns);
/* Copies the sparse index from times to entries of the .idx (time_marks.h) to *out, and adds a mark for the end of the .idx. */
void digest_state_marks(const struct digest_state *state, struct time_marks *out);

/* ---- watermarks ---- */
/* Sets *out to the digest as of a watermark. Returns DFS_ENOTFOUND if the digest is unknown, or DFS_ESTALE if the ring buffer
 * cannot give it for that time. */
int digest_state_at(const struct digest_state *state, uint64_t watermark_ns, uint64_t *out);
/* Raises the agreed watermark and with it the closed one, and drops the entries of `recent` up to that time. */
void digest_state_agree(struct digest_state *state, uint64_t watermark_ns);
/* Returns the time after which vacuum must keep tombstones, or UINT64_MAX if the replica is not compared with peers by digest. */
uint64_t digest_state_keep_after(struct digest_state *state);

#endif
