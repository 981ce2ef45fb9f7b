/* Runs one scrub pass of the engine, and adds the I/O budget, repair from peers, and logging. Internal to scrub.c. */
#ifndef DFS_VOLUME_MAINTENANCE_SCRUB_VOLUME_H
#define DFS_VOLUME_MAINTENANCE_SCRUB_VOLUME_H

#include "volume/engine/store.h"
#include "volume/engine/store_health.h"
#include "volume/maintenance/scrub.h"
#include "volume/sets/sets.h"

struct scrub_job {
    const struct scrub_deps *deps;
    struct volume_info volume;
    struct scrub_order *order;
    bool quiet;             /* the unrepaired errors have already been logged */
    struct scrub_pass pass; /* the caller sets `part`, and finds the outcome there */

    /* out */
    uint64_t read_bytes;
    uint64_t keys[SCRUB_KEYS_REPORTED]; /* of the first records that stay corrupt */
    uint32_t key_count;
};

/* Blocks.  The errors of store_scrub(), and DFS_ECANCELLED. */
int scrub_volume(struct scrub_job *job);

#endif
