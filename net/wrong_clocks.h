/* The hosts whose clocks a master has recently found wrong, and that send no heartbeat in which it could see that.  There is one
 * list in a process.  Any thread. */
#ifndef DFS_NET_WRONG_CLOCKS_H
#define DFS_NET_WRONG_CLOCKS_H

#include "net/addr.h"
#include "net/text/reporter.h"

#define WRONG_CLOCKS_MAX 8u

/* In a gateway's request to the masters: by how many seconds its system clock is ahead of their time, or behind it. */
#define CLOCK_AHEAD_PARAMETER  "clockAhead"
#define CLOCK_BEHIND_PARAMETER "clockBehind"

enum wrong_clock_source {
    WRONG_CLOCK_IN_PROOF,   /* a proof of the cluster key was rejected only for its time */
    WRONG_CLOCK_OF_GATEWAY, /* a gateway has reported it */
};

struct wrong_clock {
    char host[ADDR_HOST_MAX + 1];
    enum wrong_clock_source source;
    int64_t offset_s;  /* its clock minus ours */
    uint64_t noted_ms; /* monotonic */
};

/* Replaces the entry of that host and source, or else the oldest. */
void wrong_clocks_note(const char *host, enum wrong_clock_source source, int64_t offset_s);
/* Copies the recent entries, and returns their number. */
uint32_t wrong_clocks_list(struct wrong_clock out[WRONG_CLOCKS_MAX]);

/* "90 days ahead of the cluster's time", for any wrong clock.  Pure. */
struct phrase phrase_clock_offset(int64_t offset_s);

#endif
