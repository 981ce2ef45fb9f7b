/* The hold-down time of a node that fails again and again, as disks have one (net/sys/disk_health.h).
 *
 * Each return of a node that is still faulty stalls the writes until it is excluded again, so a flapping link would cost more than
 * a dead node.  The first return is immediate.  After a relapse the node must work for a time that doubles with each further one,
 * and that begins again if it fails meanwhile.  A fault that the probes can see thus keeps the node out for as long as it lasts, so
 * the longest time can be short.  Times are readings of the monotonic clock.  Pure; one thread at a time. */
#ifndef DFS_MASTER_SETS_HOLD_DOWN_H
#define DFS_MASTER_SETS_HOLD_DOWN_H

#include <stdint.h>

#define HOLD_DOWN_MIN_MS     10000u
#define HOLD_DOWN_MAX_MS     40000u
/* A failure within this time of the node's return is a relapse. */
#define HOLD_DOWN_RELAPSE_MS 60000u
/* After an outage, old connections stay silent until net/ack_watch.h has replaced them.  What ends within this time is no relapse.
 */
#define HOLD_DOWN_SETTLE_MS  3000u

/* Zeroed, the node has never failed. */
struct hold_down {
    uint64_t failed_ms; /* when its last failure began; 0: never */
    uint64_t until_ms;  /* when it has returned, or will if it does not fail before */
    uint32_t time_ms;   /* for which it must work; 0 after its first failure */
    bool is_failing;
};

/* Call it with each new judgment of the node. */
void hold_down_note(struct hold_down *h, bool is_failing, uint64_t now_ms);
/* Whether the node has relapsed, and has not worked for long enough since. */
bool hold_down_is_on(const struct hold_down *h, uint64_t now_ms);
/* Whether the node has failed so lately that its next failure is a relapse. */
bool hold_down_may_relapse(const struct hold_down *h, uint64_t now_ms);
/* Whether its last failure has ended at least HOLD_DOWN_SETTLE_MS ago. */
bool hold_down_has_settled(const struct hold_down *h, uint64_t now_ms);
/* Lets the node return now.  Its next failure is still a relapse. */
void hold_down_end(struct hold_down *h, uint64_t now_ms);

#endif
