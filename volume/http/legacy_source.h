/* The interface through which request handlers read files from SeaweedFS's erasure-coded shards.  volume/legacy_shards/ implements
 * it.  Loop thread. */
#ifndef DFS_VOLUME_HTTP_LEGACY_SOURCE_H
#define DFS_VOLUME_HTTP_LEGACY_SOURCE_H

#include "volume/engine/needle_io.h"

struct legacy_read;

struct legacy_source {
    /* Whether this server serves the volume's files from shards, or may do so once it has listed them. */
    bool (*serves)(struct legacy_source *s, uint32_t volume_id);
    /* Reads the record of nr->fid whole, verifies it, and fills in the results of nr, which is then in memory until release().
     * DFS_EAGAIN: *out is set, and nr->done() will be called on nr->loop with 0; DFS_ENOTFOUND; DFS_ENOVOLUME, if the shards are no
     * longer served; DFS_EUNAVAILABLE, for too few shards or no master; DFS_ECORRUPT; DFS_EIO; DFS_EBUSY; DFS_ENOMEM.
     * DFS_ELOADING, DFS_ENOVOLUME and DFS_ENOMEM may be returned at once. */
    int (*start)(struct legacy_source *s, struct needle_read *nr, struct legacy_read **out);
    /* Not between start() and done(). */
    void (*release)(struct legacy_read *r);
};

#endif
