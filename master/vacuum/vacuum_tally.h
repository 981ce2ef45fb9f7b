/* The progress and the result of the vacuum runs that `dfs vacuum` requests.
 *
 * The client chooses the id of its run, and repeats one request until the run is done.  A leader that does not know the id starts
 * the run, so it continues after a change of leader, with counts from zero.  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_TALLY_H
#define DFS_MASTER_VACUUM_VACUUM_TALLY_H

#include <stdint.h>

#include "net/cluster/vacuum_backoff.h"

#define VACUUM_TALLIES_KEPT 16u

struct jsonw;

struct vacuum_tally {
    uint64_t id; /* 0 = unused */
    uint64_t sequence;
    double threshold;
    bool is_dry_run, has_started, is_done;
    uint64_t volumes, checked, vacuumed, skipped, failed; /* of volumes */
    uint64_t coded;                                       /* volumes with garbage that only an encode removes */
    uint64_t garbage_bytes;                               /* removed from all replicas, or to be removed in a dry run */
    uint32_t failed_id;                                   /* the first volume that failed, with `why` */
    char why[VACUUM_WHY_BYTES];
};

/* Zeroed, it is empty. */
struct vacuum_tallies {
    struct vacuum_tally all[VACUUM_TALLIES_KEPT];
    uint64_t sequence;
};

/* NULL if there is none with that id, which is not 0. */
struct vacuum_tally *vacuum_tally_find(struct vacuum_tallies *t, uint64_t id);
/* Returns a zeroed tally with that id, in place of the oldest that is done.  NULL if none is unused or done.  A tally stays valid
 * until it is done. */
struct vacuum_tally *vacuum_tally_new(struct vacuum_tallies *t, uint64_t id);
/* Counts a volume whose vacuum has failed. */
void vacuum_tally_failure(struct vacuum_tally *t, uint32_t volume_id, const char *why);
/* Writes the fields of the response, `Story` included, into an open object. */
void vacuum_tally_json(const struct vacuum_tally *t, struct jsonw *w);

#endif
