/* Replicas that did not answer in time.  A server that is stopped, or whose disk hangs, costs one write its deadline, not each.
 *
 * While a replica is suspected, writes that need it are refused at once, except one in each probe interval, which tries it.  Any
 * answer from that kind of disk ends the suspicion.  It also ends when nothing was tried for REPLICA_SUSPECT_MS:
 * the server may have been back for long.
 * A refused connection is known at once and is not remembered here.  One table for each loop; its thread only. */
#ifndef DFS_VOLUME_BASE_REPLICA_SUSPECTS_H
#define DFS_VOLUME_BASE_REPLICA_SUSPECTS_H

#include <stdint.h>

#include "net/addr.h"

/* More than there are replicas that can be stopped before somebody looks; the one suspected longest gives way. */
#define REPLICA_SUSPECTS_MAX 16u
#define REPLICA_PROBE_MS 2000u
/* Instead, if the whole server is silent.  A try then ends within a second, and a short outage must not stall writes for longer. */
#define REPLICA_SERVER_PROBE_MS 500u
#define REPLICA_SUSPECT_MS 6000u

/* The disks of a peer that a call needs, or that are suspected: a hanging array says nothing about the SSD beside it. */
enum suspect_scope { SUSPECT_DATA = 1, SUSPECT_JOURNAL = 2, SUSPECT_SERVER = SUSPECT_DATA | SUSPECT_JOURNAL };

struct replica_suspects {
    struct {
        char url[ADDR_TEXT_MAX];
        enum suspect_scope scope;
        uint64_t since_ms; /* first unanswered call */
        uint64_t probe_ms; /* last time that it was let through, or did not answer */
    } v[REPLICA_SUSPECTS_MAX];
    uint32_t count;
};

/* Should a call to url not be made?  Then *silent_ms says how long it has not answered.  False also while a probe is due.
 * Asking does not use the probe up, because the write may still be rejected for another reason.  Times from clock_mono_ms(). */
bool replica_suspects_hold(struct replica_suspects *t, const char *url, enum suspect_scope scope, uint64_t now_ms,
                           uint64_t *silent_ms);
/* A call to url has started.  If url is a suspect, this call is its probe, and the next one is due after the interval. */
void replica_suspects_note_sent(struct replica_suspects *t, const char *url, enum suspect_scope scope, uint64_t now_ms);
/* Whether the last call to url has timed out. */
bool replica_suspects_has(const struct replica_suspects *t, const char *url);
/* How a call to url that began at start_ms has ended now: DFS_ETIMEOUT makes it a suspect, all else clears it. */
void replica_suspects_note(struct replica_suspects *t, const char *url, enum suspect_scope scope, int rc, uint64_t start_ms,
                           uint64_t now_ms);

#endif
