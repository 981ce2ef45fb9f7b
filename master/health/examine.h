/* The parts of a look at the cluster: each adds its findings.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_EXAMINE_H
#define DFS_MASTER_HEALTH_EXAMINE_H

#include "master/health/file_count.h"
#include "master/repair/planner.h"
#include "net/health/findings.h"

struct exam {
    struct master_server *master;
    const struct census *census; /* NULL: this master does not lead, has not counted yet, or has never had two servers */
    const struct file_count *files;
    uint64_t now_s;
    struct findings *out;
};

/* Notes in each node_health whether its server is heard. */
void examine_presence(struct master_server *m);
/* Who is down or refused, what the others have found of themselves, their capacity, and how old their last words are. */
void examine_servers(const struct exam *e);
/* Volumes with no copy, too few, or one in the wrong place. */
void examine_copies(const struct exam *e);

#endif
