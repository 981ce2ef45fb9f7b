/* Shows the lag of the cluster's mirrors (`dfs backup -keep`) in the findings and in the metrics.  A mirror reports to the leader,
 * which keeps that only in memory.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_MIRROR_HEALTH_H
#define DFS_MASTER_HEALTH_MIRROR_HEALTH_H

#include "master/health/cluster_findings.h"

#define MIRROR_REPORTS_MAX 8u
#define MIRROR_ID_CHARS    8u

struct http_params;

/* The ages are as of `received_ms`. */
struct mirror_report {
    char id[MIRROR_ID_CHARS + 1]; /* "": the slot is free */
    char host[72];
    char trouble[400]; /* of the last run, or "" */
    uint64_t received_ms;
    uint64_t every_s;        /* 0: it does not run continuously */
    uint64_t lag_s;          /* the age of the newest point; without a point, the time since the mirror was started */
    uint64_t complete_lag_s; /* the same for the newest point in which everything was up to date */
    uint64_t held_s;         /* the Unix time of the oldest point that is kept because the later ones lack data, or 0 */
    uint64_t free_bytes;
    bool has_point, is_expiry_stopped, is_space_low;
};

/* Zeroed, it is empty. */
struct mirror_reports {
    struct mirror_report v[MIRROR_REPORTS_MAX];
    uint64_t unreported_since_ms; /* since when pins of a mirror exist and none has reported; or 0 */
};

/* Stores or forgets a report, as the parameters of /backup/report say.  DFS_EINVAL; DFS_ENOTFOUND: there is nothing to forget. */
int mirror_reports_take(struct mirror_reports *all, const struct http_params *params, uint64_t now_ms);
/* Forgets all reports.  A master that leads again must not show those of its earlier term. */
void mirror_reports_clear(struct mirror_reports *all);
/* Adds a note or a warning for each mirror.  Only on the leader, as is the next. */
void check_mirrors(const struct cluster_check *check, struct mirror_reports *all);
/* Appends nothing if no mirror has reported. */
void mirror_metrics(const struct loop *loop, const struct mirror_reports *all, struct text_buffer *out);

#endif
