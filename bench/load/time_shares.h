/* Sums the parts of the time that a sample of the benchmark's requests took, for each server.  bench/report/limit.h names the limit
 * of a phase by them.  A table belongs to one thread at a time. */
#ifndef DFS_BENCH_LOAD_TIME_SHARES_H
#define DFS_BENCH_LOAD_TIME_SHARES_H

#include <stdint.h>

#include "net/addr.h"

#define TIME_ROWS_MAX 1024u /* servers; the time of further ones counts only in the totals */

enum time_part {
    PART_CLIENT,   /* generating the content */
    PART_MASTER,   /* the assign */
    PART_NETWORK,  /* what no server has seen, so also the wait for a busy loop at either end */
    PART_QUEUE,    /* the volume server's own time, apart from the next two */
    PART_REPLICAS, /* it counts for the replica that stood out, or else for the primary */
    PART_DISK,
    PART_SERVER, /* all the time of an S3 gateway */
    PART_REMOTE, /* a server and the network together, where they cannot be told apart */
    TIME_PARTS
};

/* Each sample stands for the requests since the one before, and counts that often. */
struct time_row {
    char server[ADDR_TEXT_MAX];
    double ns[TIME_PARTS];
    double requests[TIME_PARTS]; /* that have spent time in each part */
    double busy;                 /* the sum of http_timing.busy_percent for the requests of PART_NETWORK */
};

/* Zeroed, it is empty. */
struct time_shares {
    struct time_row *rows;
    uint32_t count, cap;
    double ns[TIME_PARTS], requests;
    uint64_t samples;
    bool has_network; /* a server was not on loopback */
};

/* Adds the time that so many requests have each spent in a part.  Returns the server's row, or NULL if there is no room for it. */
struct time_row *time_shares_add(struct time_shares *t, const char *server, enum time_part part, uint64_t ns, uint32_t requests);
/* Leaves it empty. */
void time_shares_release(struct time_shares *t);

#endif
