/* Gateways report their traffic only to the leader.  A follower copies the increase from the document of /cluster/health, which it
 * fetches anyway, so its charts have the history when it takes over.  Pure; any thread. */
#ifndef DFS_MASTER_HEALTH_LEADER_TRAFFIC_H
#define DFS_MASTER_HEALTH_LEADER_TRAFFIC_H

#include <jansson.h>

#include "net/health/traffic.h"
#include "net/text/jsonw.h"

/* Zeroed, it is empty.  The volume servers report to every master, so the blobs stay at 0. */
struct leader_traffic {
    struct traffic last[INTERFACES];   /* the totals in the last document */
    struct traffic copied[INTERFACES]; /* the sum of the increases, under all leaders */
};

/* Writes the leader's totals as a member of the open object. */
void leader_traffic_put(const struct traffic totals[INTERFACES], struct jsonw *w);
/* Takes a document, which may lack that member.  `is_next`: the previous one was recent and from the same leader, so the
 * difference counts. */
void leader_traffic_take(struct leader_traffic *t, const json_t *document, bool is_next);

#endif
