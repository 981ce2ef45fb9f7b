/* What a volume knows of itself as a copy (store_copy.h): its digest, its cuts, and the times of recent tombstones.  Nothing here
 * touches a file.  Internal to the engine.  It is the loader's and then the writer's, unless said otherwise.
 *
 * INVARIANTS
 *   1. digest is the sum of the buckets; where summed, that of the live needles.
 *   2. No version is later than newest_ns, and agreed_ns <= closed_ns.
 *   3. A key's last tombstone is in `recent`, or no later than recent_from_ns.  In versions 1 and 2, so is its last write. */
#ifndef DFS_VOLUME_ENGINE_COPY_LEDGER_H
#define DFS_VOLUME_ENGINE_COPY_LEDGER_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/copy/key_table.h"
#include "volume/engine/copy/ledger_file.h"
#include "volume/engine/needle_value.h"

#define LEDGER_STEPS (COPY_CUT_STEPS + 1u)
/* 2 MB.  Each agreed cut empties the table up to its time. */
#define LEDGER_RECENT_MAX 65536u
/* What an absent copy has on its disk as the agreed cut may be a checkpoint older than ours. */
#define LEDGER_AWAIT_MARGIN_NS (300ull * 1000000000u)

/* Somebody sums up the volume as it was at one moment, and has to know what was live then. */
struct ledger_watch {
    struct ledger_watch *next;
    uint64_t dat_bytes;          /* at that moment */
    struct needle_map *replaced; /* records in front of that which have died since */
    int rc;                      /* not 0: a change could not be followed */
    uint64_t corrected[COPY_BUCKETS]; /* by other sums since */
};

struct ledger {
    struct ledger_kept kept;
    uint64_t digest, opening, opened_ns, changes;
    uint64_t guessed_ns;           /* the forgot_ns that this opening has taken from the date of the .dat; or 0 */
    uint64_t last_record_ns;       /* in that .dat */
    uint64_t rows;                 /* of the .idx, with those that wait for it */
    uint64_t steps[LEDGER_STEPS];  /* a ring: what the versions of each COPY_CUT_STEP_NS have changed of the digest */
    uint64_t steps_from_ns;        /* it cannot tell of cuts before this */
    struct key_table recent;
    uint64_t recent_from_ns;
    uint64_t recent_drops;         /* rises whenever `recent` loses or misses something */
    struct ledger_watch *watches;

    /* any thread */
    _Atomic uint64_t guard;        /* ledger_guard_pack() */
    _Atomic uint64_t era;          /* another one with each opening and each fill: see undo_log.h */
    _Atomic uint64_t closed_ns;
    _Atomic uint64_t held_until_ms; /* copy_view.h */
    atomic_uint views;
    atomic_bool unsaved;           /* a checkpoint is due even if nothing was appended */
    pthread_mutex_t lock;          /* shown; taken last */
    struct copy_facts shown;
};

/* No checksum covers a record's time.  One that lies over a year ahead is damage, and must not set the clocks of the whole set. */
static inline bool ledger_time_may_be(uint64_t time_ns, uint64_t now_ns)
{
    return time_ns <= now_ns || (time_ns - now_ns) / 1000000000u <= 365ull * 86400;
}

/* NULL: no memory. */
struct ledger *ledger_new(void);
void ledger_free(struct ledger *l);
/* An opening: it goes on from `kept`, which covers so many rows. */
void ledger_begin(struct ledger *l, const struct ledger_kept *kept, uint64_t rows);
/* CHECKs what the ledger alone can tell of invariants 1 and 2: a false one must not reach the disk. */
void ledger_check(const struct ledger *l);
/* Makes what has changed known to ledger_facts(). */
void ledger_show(struct ledger *l);

/* ---- any thread ---- */
void ledger_facts(struct ledger *l, struct copy_facts *out);
/* As one word, which is never 0. */
uint64_t ledger_guard_pack(struct copy_guard guard);
void ledger_set_guard(struct ledger *l, uint64_t packed);
struct copy_guard ledger_guard(const struct ledger *l);
void ledger_close(struct ledger *l, uint64_t time_ns);
/* Keeps vacuum away for so long from now on. */
void ledger_hold(struct ledger *l, uint32_t hold_ms);
/* It is being read or filled. */
bool ledger_bars_vacuum(const struct ledger *l);

/* ---- versions ---- */
/* One more row: a version of that time has changed the digest by `delta`. */
void ledger_add(struct ledger *l, uint64_t key, uint64_t time_ns, uint64_t delta);
/* A change that has no row and no time. */
void ledger_adjust(struct ledger *l, uint32_t bucket, uint64_t delta);
/* A live record is about to leave the map.  known: its hash was taken off; else the digest is lost. */
void ledger_replace(struct ledger *l, uint64_t key, const struct needle_value *old, bool known);
/* See store_copy_inherit(). */
void ledger_inherit(struct ledger *l, uint64_t time_ns);
/* Keeps invariant 3 for a new version.  wanted: its time may be asked for. */
void ledger_remember(struct ledger *l, uint64_t key, uint64_t time_ns, bool wanted);
/* Takes the times up to this one out of `recent`. */
void ledger_drop_recent(struct ledger *l, uint64_t time_ns);
/* The marks, with one for the present end. */
void ledger_marks(const struct ledger *l, struct time_marks *out);

/* ---- cuts ---- */
/* Errors as store_copy_close(). */
int ledger_digest_at(const struct ledger *l, uint64_t cut_ns, uint64_t *out);
void ledger_agree(struct ledger *l, uint64_t cut_ns);
/* Vacuum keeps the tombstones that are later than this. */
uint64_t ledger_keep_after(struct ledger *l);

#endif
