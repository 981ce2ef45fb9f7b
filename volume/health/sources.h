/* The parts of the server whose state the findings, the status pages and the metrics report.  volume_server.c fills it in. */
#ifndef DFS_VOLUME_HEALTH_SOURCES_H
#define DFS_VOLUME_HEALTH_SOURCES_H

#include "volume/http/handlers.h"

struct health_sources {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct scrub *scrub;
    struct auto_vacuum *auto_vacuum;
    struct repairer *repairer;
    struct heartbeat *heartbeat;
    struct gate *gate;
    struct data_path *data;
    struct health_check *health_check;
    struct timeline *timeline;
    struct disks *disks;
    struct holder *holder;
    struct work_pool *scanner; /* one thread, for the scans of the data directories */
};

#endif
