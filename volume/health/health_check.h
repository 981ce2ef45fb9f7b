/* The health of this volume server: one list of findings, rebuilt every second and sent to the masters. */
#ifndef DFS_VOLUME_HEALTH_HEALTH_CHECK_H
#define DFS_VOLUME_HEALTH_HEALTH_CHECK_H

#include "net/health/findings_format.h"

struct health_check;
struct health_sources;

/* DFS_ENOMEM. */
int health_check_new(const struct health_sources *s, struct health_check **out);
/* Call on the control loop, where it runs from then on.  It never waits for a disk, so it can report one that hangs. */
void health_check_start(struct health_check *c);
/* After that loop has ended.  NULL is allowed. */
void health_check_free(struct health_check *c);

/* The leader names the peers to probe: see peer_probes_set().  On the control loop. */
void health_check_set_peers(struct health_check *c, uint32_t list_id, char *const *urls, size_t count);

/* Whether all replicas of this server have been up to date at some time since its start.  Any thread. */
bool health_check_has_caught_up(struct health_check *c);

/* The last list in the forms of net/health/findings_format.h.  Any thread. */
void health_check_status(struct health_check *c, struct jsonw *w);
void health_check_metrics(struct health_check *c, struct text_buffer *out);
void health_check_brief(struct health_check *c, char out[FINDINGS_BRIEF_MAX]);

/* A copy of the last list, for free(); NULL without memory.  Any thread; does not block. */
struct findings *health_check_findings(const struct health_sources *s);

#endif
