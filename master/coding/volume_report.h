/* Describes one volume's stage and shards, as they are now.  Runs on the leader's loop, and only while planner_ready(). */
#ifndef DFS_MASTER_CODING_VOLUME_REPORT_H
#define DFS_MASTER_CODING_VOLUME_REPORT_H

#include "master/coding/coding_state.h"

/* Reports the volume's stage, why it waits, and a line for each shard.  Returns its counts. */
struct coding_counts volume_report_describe(const struct coding *c, const struct coded_volume *v, const struct reporter *reporter);
/* Writes the member "Volume" of the open object. */
void volume_report_json(const struct coded_volume *v, bool is_done, struct jsonw *w);

#endif
