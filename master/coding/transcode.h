/* Decides when a volume is encoded, encoded again or decoded, and how many replicas it has meanwhile.  Runs on the leader's loop.
 */
#ifndef DFS_MASTER_CODING_TRANSCODE_H
#define DFS_MASTER_CODING_TRANSCODE_H

#include "master/coding/coding_state.h"

enum transcode { TRANSCODE_NOTHING, TRANSCODE_ENCODE, TRANSCODE_DECODE };

/* Whether a volume without shards is large enough to be encoded, and has a format that allows it. */
bool transcode_is_full(const struct topo_volume *v);
/* Why the code would not be applied to that full volume even once it is quiet, as a static clause; NULL if it would. */
const char *transcode_why_never(const struct coding *c, const struct topo_volume *v, const struct collection_policy *p);
/* Updates the volume's note: the time of its last put, and the outcome of its last encode.  Call it once in each round. */
void transcode_observe(struct coding *c, const struct coded_volume *v);
/* The share of a coded volume that is garbage or is not in the shards, if it is due to be encoded again because space is short;
 * otherwise 0. */
double transcode_urgent_garbage(const struct coding *c, const struct coded_volume *v);
/* What should begin for the volume.  An encode or a decode that is under way is not due. */
enum transcode transcode_due(const struct coding *c, const struct coded_volume *v);
/* The seconds until the volume is due if it gets no further put; 0 unless the policy's quiet time is all that it waits for. */
uint32_t transcode_quiet_left_s(const struct coding *c, const struct coded_volume *v);
/* Whether the volume has the number of replicas that its stage asks for, in the log and in fact. */
bool transcode_has_its_replicas(const struct coding *c, const struct coded_volume *v);
/* Adds the progress of a running encode or decode to n, and reports it to `waits` if it is stuck.  Returns whether it is. */
bool transcode_progress(const struct coding *c, const struct coded_volume *v, struct coding_counts *n,
                        const struct reporter *waits);
/* Takes the next step, if one is possible, or reports to `waits` why none is. */
void transcode_step(struct coding *c, const struct coded_volume *v, const struct reporter *waits);

#endif
