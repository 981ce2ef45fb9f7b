/* Tells the leader how far a backup with recovery points lags, for `dfs status` and the metrics. */
#ifndef DFS_CLI_ADMIN_BACKUP_REPORT_H
#define DFS_CLI_ADMIN_BACKUP_REPORT_H

#include <stdint.h>

struct backup_report {
    const char *id;
    bool forgets; /* drop the last report instead */
    bool has_point, is_expiry_stopped, is_space_low;
    uint64_t free_bytes;
    uint64_t every_s, lag_s, complete_lag_s;
    uint64_t held_s;     /* the time of the oldest point that is kept because the later ones lack data, or 0 */
    const char *trouble; /* the first error of the last run; may be NULL */
};

/* Tries once, and prints nothing.  Returns 0 if the leader has taken it.  Blocks for some seconds at most; any thread. */
int backup_report_send(const char *masters, const struct backup_report *r);

#endif
