/* What a volume knows of itself as a copy (store_replica.h): its digest, its cuts, and the times of recent tombstones.  Nothing here
 * touches a file.  Internal to the engine.  It is the loader's and then the writer's, unless said otherwise.
 *
 * INVARIANTS
 *   1. digest is the sum of the buckets; where summed, that of the live needles.
 *   2. No version is later than newest_ns, and agreed_ns <= closed_ns.
 *   3. A key's last tombstone is in `recent`, or no later than recent_from_ns.  In versions 1 and 2, so is its last write. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_DIGEST_STATE_H
#define DFS_VOLUME_ENGINE_REPLICA_DIGEST_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/needle_value.h"
#include "volume/engine/replica/digest_file.h"
#include "volume/engine/replica/key_table.h"

#define DIGEST_STEPS           (WATERMARK_STEPS + 1u)
/* 2 MB.  Each agreed cut empties the table up to its time. */
#define DIGEST_RECENT_MAX      65536u
/* What an absent copy has on its disk as the agreed cut may be a checkpoint older than ours. */
#define DIGEST_AWAIT_MARGIN_NS (300ull * 1000000000u)

/* Somebody sums up the volume as it was at one moment, and has to know what was live then. */
struct digest_watch {
    struct digest_watch *next;
    uint64_t dat_bytes;          /* at that moment */
    struct needle_map *replaced; /* records in front of that which have died since */
    int rc;                      /* not 0: a change could not be followed */
    uint64_t corrected[DIGEST_BUCKETS]; /* by other sums since */
};

struct digest_state {
    struct digest_persistent kept;
    uint64_t digest, opening, opened_ns, changes;
    uint64_t guessed_ns;           /* the forgot_ns that this opening has taken from the date of the .dat; or 0 */
    uint64_t last_record_ns;       /* in that .dat */
    uint64_t rows;                 /* of the .idx, with those that wait for it */
    uint64_t steps[DIGEST_STEPS];  /* a ring: what the versions of each WATERMARK_STEP_NS have changed of the digest */
    uint64_t steps_from_ns;        /* it cannot tell of cuts before this */
    struct key_table recent;
    uint64_t recent_from_ns;
    uint64_t recent_drops;         /* rises whenever `recent` loses or misses something */
    struct digest_watch *watches;

    /* any thread */
    _Atomic uint64_t guard; /* digest_state_guard_pack() */
    _Atomic uint64_t era;   /* another one with each opening and each fill: see rollback_log.h */
    _Atomic uint64_t closed_ns;
    _Atomic uint64_t held_until_ms; /* replica_view.h */
    atomic_uint views;
    atomic_bool unsaved;           /* a checkpoint is due even if nothing was appended */
    pthread_mutex_t lock;          /* shown; taken last */
    struct replica_facts shown;
};

/* No checksum covers a record's time.  One that lies over a year ahead is damage, and must not set the clocks of the whole set. */
static inline bool append_time_is_plausible(uint64_t time_ns, uint64_t now_ns)
{
    return time_ns <= now_ns || (time_ns - now_ns) / 1000000000u <= 365ull * 86400;
}

/* NULL: no memory. */
struct digest_state *digest_state_new(void);
void digest_state_free(struct digest_state *l);
/* An opening: it goes on from `kept`, which covers so many rows. */
void digest_state_begin(struct digest_state *l, const struct digest_persistent *kept, uint64_t rows);
/* CHECKs what the ledger alone can tell of invariants 1 and 2: a false one must not reach the disk. */
void digest_state_check(const struct digest_state *l);
/* Makes what has changed known to digest_state_facts(). */
void digest_state_publish(struct digest_state *l);

/* ---- any thread ---- */
void digest_state_facts(struct digest_state *l, struct replica_facts *out);
/* As one word, which is never 0. */
uint64_t digest_state_guard_pack(struct replica_guard guard);
void digest_state_set_guard(struct digest_state *l, uint64_t packed);
struct replica_guard digest_state_guard(const struct digest_state *l);
void digest_state_close(struct digest_state *l, uint64_t time_ns);
/* Keeps vacuum away for so long from now on. */
void digest_state_hold(struct digest_state *l, uint32_t hold_ms);
/* It is being read or filled. */
bool digest_state_blocks_vacuum(const struct digest_state *l);

/* ---- versions ---- */
/* One more row: a version of that time has changed the digest by `delta`. */
void digest_state_add(struct digest_state *l, uint64_t key, uint64_t time_ns, uint64_t delta);
/* A change that has no row and no time. */
void digest_state_adjust(struct digest_state *l, uint32_t bucket, uint64_t delta);
/* A live record is about to leave the map.  known: its hash was taken off; else the digest is lost. */
void digest_state_replace(struct digest_state *l, uint64_t key, const struct needle_value *old, bool known);
/* See store_replica_inherit(). */
void digest_state_inherit(struct digest_state *l, uint64_t time_ns);
/* Keeps invariant 3 for a new version.  wanted: its time may be asked for. */
void digest_state_remember(struct digest_state *l, uint64_t key, uint64_t time_ns, bool wanted);
/* Takes the times up to this one out of `recent`. */
void digest_state_drop_recent(struct digest_state *l, uint64_t time_ns);
/* The marks, with one for the present end. */
void digest_state_marks(const struct digest_state *l, struct time_marks *out);

/* ---- cuts ---- */
/* Errors as store_replica_close(). */
int digest_state_at(const struct digest_state *l, uint64_t watermark_ns, uint64_t *out);
void digest_state_agree(struct digest_state *l, uint64_t watermark_ns);
/* Vacuum keeps the tombstones that are later than this. */
uint64_t digest_state_keep_after(struct digest_state *l);

#endif
