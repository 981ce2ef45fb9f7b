/* What the last vacuums did, and which ones fail, whether the master drove them or a server itself.  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_HISTORY_H
#define DFS_MASTER_VACUUM_VACUUM_HISTORY_H

#include "master/master.h"
#include "net/pb/master.pb-c.h"

/* One replica was vacuumed. */
void vacuum_history_done(struct master_server *m, uint32_t volume_id, double garbage, uint64_t before_bytes, uint64_t after_bytes);
/* A try has failed: the clock leaves the volume alone for a while.  Of failures in a row with the same reason one is logged. */
void vacuum_history_failed(struct master_server *m, uint32_t volume_id, const char *why);
/* It was looked at, and nothing failed. */
void vacuum_history_ok(struct master_server *m, uint32_t volume_id);
/* What a server says of a run of its own. */
void vacuum_history_hear(struct master_server *m, const struct data_node *n, const MasterPb__VacuumResult *told);
/* Adds its fields to an object. */
void vacuum_history_status(struct master_server *m, struct jsonw *w);

#endif
