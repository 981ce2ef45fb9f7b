/* The group of masters in /cluster/status, on the master's page and in its metrics: always as the master that is asked sees it.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_CLUSTER_STATUS_H
#define DFS_MASTER_HEALTH_CLUSTER_STATUS_H

struct jsonw;
struct master_server;
struct text_buffer;

/* The whole document. */
void cluster_status_json(const struct master_server *m, struct jsonw *w);
/* Appends paragraphs and a table in HTML. */
void cluster_status_page(const struct master_server *m, struct text_buffer *out);
/* Appends whole metrics. */
void cluster_status_metrics(const struct master_server *m, struct text_buffer *out);

#endif
