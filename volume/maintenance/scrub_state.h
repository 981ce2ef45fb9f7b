/* The scrub state of the volumes in one directory, and the file that preserves it across restarts. If the file is missing or
 * corrupt, all volumes count as never scrubbed. Pure.
 *
 * The file is big-endian: "dfsscrb1"; for each volume in order of id: id (4), 1 if a pass is due (4), scrubbed_ms (8),
 * changed_ns (8); and finally the CRC-32C of all that (4).
 *
 * The row of a volume with corrupt records is followed by: zero (4), their count (4), and eight of their keys or zeros (8 each).
 * No volume has the id zero. */
#ifndef DFS_VOLUME_MAINTENANCE_SCRUB_STATE_H
#define DFS_VOLUME_MAINTENANCE_SCRUB_STATE_H

#include <stdint.h>

#include "volume/engine/store_health.h"
#include "volume/sets/sets.h"

#define SCRUB_STATE_NAME      "dfs.scrub"
#define SCRUB_STATE_BYTES_MAX (24u << 20)

struct scrub_entry {
    uint32_t volume_id;
    uint64_t scrubbed_ms; /* Unix time at which the last whole pass began; 0 = never */
    uint64_t changed_ns;  /* store_volume_changed_ns() at the last review */
    uint64_t dat_bytes;   /* its size at the last review; 0 = no review since startup */
    uint16_t revision;

    uint64_t all_due_ms, part_due_ms; /* of the monotonic clock; 0 = not due */
    uint64_t first_seen_ms;           /* of the same clock, if it was never scrubbed; 0 = no review yet */
    uint64_t overdue_ms;              /* of the same clock: since when scrub_delay() has found it overdue; or 0 */
    uint32_t setbacks;                /* consecutive passes that failed or left errors */
    uint64_t failed_ms;               /* Unix time at which the last whole pass that failed began; 0 = none */
    struct scrub_part part;
    struct scrub_report report;
    /* What the last pass has found out about the corrupt records.  It is not saved, because the peers may change. */
    bool has_asked_peers;
    uint32_t lost_count; /* as in struct scrub_pass */
    uint64_t lost_key;
    uint64_t peers_seen; /* a fingerprint of the peers that could be asked when it began */
    uint32_t copying; /* corrupt records that `report` counts and that are still being stored */
    bool has_copied;  /* one was stored since the last pass began */
    bool running;
    bool is_unmounted;  /* only its files are here, so its corruption is saved and counted, but no pass is scheduled */
    bool is_superseded; /* the volume has moved, so this entry is only saved, and neither scheduled nor counted */
};

/* Zeroed memory is an empty state. Pointers to entries are valid until an entry is added or removed. */
struct scrub_state {
    struct scrub_entry *entries; /* by id; the owner frees it */
    uint32_t count, cap;
};

/* Returns NULL if there is no entry. */
const struct scrub_entry *scrub_state_find(const struct scrub_state *l, uint32_t volume_id);
/* Finds or adds the entry. Returns NULL if memory is exhausted. */
struct scrub_entry *scrub_state_entry(struct scrub_state *l, uint32_t volume_id);
/* For an entry whose report comes from a file or from another directory. If that counts corrupt records, a pass becomes due, and a
 * partial pass that comes first covers all buckets, because it replaces the count. */
void scrub_entry_recheck(struct scrub_entry *e);

/* The result is malloc'd, or NULL if memory is exhausted. */
uint8_t *scrub_state_encode(const struct scrub_state *l, size_t *bytes);
/* Decodes into an empty state, which stays empty after DFS_ECORRUPT or DFS_ENOMEM. Passes that were due are due at once. */
int scrub_state_decode(struct bytes file, struct scrub_state *l);

/* Spreads the passes on a disk evenly. The volume that has waited longest is next, and the pause after each is proportional to
 * its share of all bytes. Zero it, and then pass every entry to scrub_schedule_see(). */
struct scrub_schedule {
    uint64_t total_bytes;
    const struct scrub_entry *oldest, *newest;
};
void scrub_schedule_see(struct scrub_schedule *r, const struct scrub_entry *e);
/* Whether r->oldest is due at that Unix time. */
bool scrub_schedule_is_due(const struct scrub_schedule *r, uint64_t period_ms, uint64_t now_ms);

#endif
