/* What the files of volume/holder share.  Internal. */
#ifndef DFS_VOLUME_HOLDER_STATE_H
#define DFS_VOLUME_HOLDER_STATE_H

#include "net/metrics.h"
#include "volume/engine/store.h"
#include "volume/holder/holder.h"

struct holder {
    struct holder_deps deps;
    /* A loop must not start a thread, so its work reaches `workers` through the one thread of `dispatcher`. */
    struct work_pool *dispatcher, *workers;
    struct metric_counter sent_bytes, received_bytes;
};

#endif
