/* Reports a mirror's lag to the leader and on a metrics port, from threads of its own, so that a long run does not silence it.  The
 * threads last until the process ends. */
#ifndef DFS_CLI_BACKUP_LAG_REPORTER_H
#define DFS_CLI_BACKUP_LAG_REPORTER_H

#include <pthread.h>

#include "volume/tools/tools.h"

struct lag_reporter {
    /* The caller zeroes it, and sets these. */
    const char *masters;
    uint64_t every_s;
    pthread_mutex_t lock;

    struct mirror_figures figures; /* under the lock, once it has started */
    bool has_news;
    struct loop *loop;
};

/* Port 0 opens no port.  Returns 1 after printing an error. */
int lag_reporter_start(struct lag_reporter *r, const char *ip, uint32_t port);
/* Replaces the figures, also before the start. */
void lag_reporter_update(struct lag_reporter *r, const struct mirror_figures *f);
/* Sends one report, if the figures have an id.  It needs no start.  Blocks. */
void lag_reporter_send(const struct lag_reporter *r, const struct mirror_figures *f);

#endif
