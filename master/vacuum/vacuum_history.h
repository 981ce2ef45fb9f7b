/* Records the results and failures of recent vacuums, whether the master or a server started them.  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_HISTORY_H
#define DFS_MASTER_VACUUM_VACUUM_HISTORY_H

#include "net/pb/master.pb-c.h"

struct data_node;
struct jsonw;
struct topology;
struct vacuums;

/* One replica was vacuumed. */
void vacuum_history_done(struct vacuums *vacuums, uint32_t volume_id, double garbage, uint64_t before_bytes, uint64_t after_bytes);
/* A vacuum has failed: periodic vacuums skip the volume for a while.  Consecutive failures with the same reason are logged once. */
void vacuum_history_failed(struct vacuums *vacuums, uint32_t volume_id, const char *why);
/* The volume was checked, and nothing failed. */
void vacuum_history_ok(struct topology *t, uint32_t volume_id);
/* Records a result that a server reports for a vacuum of its own. */
void vacuum_history_hear(struct vacuums *vacuums, const struct data_node *n, const MasterPb__VacuumResult *told);
/* Adds its fields to an object. */
void vacuum_history_status(struct vacuums *vacuums, struct jsonw *w);

#endif
