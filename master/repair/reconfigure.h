/* Changes the replication that a volume's members have stored, with the VolumeConfigure call.  The replica set follows when their
 * heartbeats agree on the new value.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_RECONFIGURE_H
#define DFS_MASTER_REPAIR_RECONFIGURE_H

#include "master/repair/condition.h"
#include "net/text/reporter.h"

struct repair;

/* The calls for one volume.  Zeroed, there were none. */
struct reconfiguration {
    uint64_t until_ms;   /* by then the heartbeats show the result of the last calls */
    uint64_t retry_ms;   /* no call starts before this */
    uint8_t replication; /* that the last calls have named */
    uint8_t failures;
};

/* Whether a member may have a new replication that its heartbeats do not show yet.  No replica may be retired meanwhile. */
bool reconfigure_is_pending(const struct repair *r, const struct reconfiguration *state, const struct condition *condition);
/* Sends condition->rp to the members that have another replication, once all are verified.  Returns TRAIT(CHANGING), or after
 * repeated failures TRAIT(BLOCKED) with a sentence to `blocked`. */
unsigned reconfigure_step(struct repair *r, struct reconfiguration *state, const struct condition *condition,
                          const struct reporter *blocked);

#endif
