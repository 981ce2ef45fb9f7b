/* Serves the read path from the table's volumes, on a pool of threads. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_SERVE_H
#define DFS_VOLUME_LEGACY_SHARDS_SERVE_H

#include "volume/http/legacy_source.h"

/* The value for legacy_shards.source.  The functions find the table from the address of that field. */
extern const struct legacy_source legacy_serve_source;

#endif
