/* The documents of /dir/status, /vol/status and /collection/info.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_MASTER_STATUS_H
#define DFS_MASTER_HEALTH_MASTER_STATUS_H

struct jsonw;
struct monitor;
struct placement_filter;
struct topology;

/* Each writes a JSON value. */
void status_dir(struct monitor *monitor, struct jsonw *w);
void status_volumes(struct monitor *monitor, const struct placement_filter *f, struct jsonw *w);
void status_collection(struct topology *t, const char *name, bool detail, struct jsonw *w);

#endif
