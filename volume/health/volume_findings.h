/* Findings about the volumes of this server: one for each problem, however many volumes have it.  Belongs to the control loop. */
#ifndef DFS_VOLUME_HEALTH_VOLUME_FINDINGS_H
#define DFS_VOLUME_HEALTH_VOLUME_FINDINGS_H

#include "volume/health/directories.h"

struct volume_totals {
    uint64_t files, sole_files; /* of users' collections; sole: their replication is 000 */
    bool has_gateway_data;
    uint32_t volumes, unreadable;
};

/* Volumes whose directory is missing are only counted, in `dirs`.  DFS_ENOMEM. */
int volumes_check(const struct health_sources *s, struct dir_health *dirs, struct volume_totals *totals, struct findings *out);

struct volume_info;
struct volume_verdict {
    enum severity severity;
    const char *state; /* static, or the volume's reason */
};
/* The state of one volume, in a few words.  Any thread. */
struct volume_verdict volume_verdict_of(const struct health_sources *s, const struct volume_info *v);

#endif
