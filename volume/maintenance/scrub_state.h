/* What scrub knows of the volumes of one folder, and the file in which that outlasts a restart.  Without the file, or with a
 * damaged one, all volumes count as never scrubbed.
 *
 * "dfsscrb1", then for each volume by rising id: id (4), 1 if a pass is due (4), scrubbed_ms (8), changed_ns (8); then the CRC-32C
 * of all that (4).  Big endian.  Pure. */
#ifndef DFS_VOLUME_MAINTENANCE_SCRUB_STATE_H
#define DFS_VOLUME_MAINTENANCE_SCRUB_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/store_health.h"
#include "volume/sets/sets.h"

#define SCRUB_STATE_NAME      "dfs.scrub"
#define SCRUB_STATE_BYTES_MAX (24u << 20)

struct scrub_entry {
    uint32_t volume_id;
    uint64_t scrubbed_ms; /* Unix time at which the last whole pass began; 0 = never */
    uint64_t changed_ns;  /* store_volume_changed_ns(), and */
    uint64_t dat_bytes;   /* its length, at the last look; 0 = there was none since the start */
    uint16_t revision;

    uint64_t all_due_ms, part_due_ms; /* of the monotonic clock; 0 = not due */
    uint32_t setbacks; /* passes in a row that failed, or left faults */
    struct scrub_part part;
    struct scrub_report report;
    bool running;
};

/* Zeroed memory is an empty one.  Pointers to entries hold until one is added or removed. */
struct scrub_state {
    struct scrub_entry *entries; /* by id; the owner frees it */
    uint32_t count, cap;
};

/* NULL: there is none. */
const struct scrub_entry *scrub_state_find(const struct scrub_state *l, uint32_t volume_id);
/* Adds one if need be; NULL without memory. */
struct scrub_entry *scrub_state_entry(struct scrub_state *l, uint32_t volume_id);

/* malloc'd; NULL without memory. */
uint8_t *scrub_state_encode(const struct scrub_state *l, size_t *bytes);
/* Into an empty ledger, which stays so after DFS_ECORRUPT and DFS_ENOMEM.  What was due is due at once. */
int scrub_state_decode(struct bytes file, struct scrub_state *l);

/* Spreads the passes over a disk evenly: the volume that has waited longest comes next, and after each there is a pause that
 * goes by its share of all bytes.  Zeroed at first; then each entry is shown. */
struct scrub_schedule {
    uint64_t total_bytes;
    const struct scrub_entry *oldest, *newest;
};
void scrub_schedule_see(struct scrub_schedule *r, const struct scrub_entry *e);
/* Whether it is the turn of r->oldest, at that Unix time. */
bool scrub_schedule_is_due(const struct scrub_schedule *r, uint64_t period_ms, uint64_t now_ms);

#endif
