/* The Raft cluster in /cluster/status, on the web page and in the metrics, always as this master sees it.  Belongs to the
 * master's loop. */
#ifndef DFS_MASTER_HEALTH_CLUSTER_STATUS_H
#define DFS_MASTER_HEALTH_CLUSTER_STATUS_H

struct jsonw;
struct monitor;
struct text_buffer;

/* Writes the whole of /cluster/status. */
void cluster_status_json(const struct monitor *monitor, bool is_caller_listed, struct jsonw *w);
/* Appends paragraphs and a table in HTML. */
void cluster_status_page(const struct monitor *monitor, struct text_buffer *out);
/* Appends the metrics of the Raft cluster. */
void cluster_status_metrics(const struct monitor *monitor, struct text_buffer *out);

#endif
