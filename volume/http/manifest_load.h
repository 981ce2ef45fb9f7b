/* A stored manifest, parsed where it keeps nobody waiting: a short one at once, a long one (gigabytes in small chunks make
 * megabytes of JSON) by the work pool.  Embedded in its owner; loop thread. */
#ifndef DFS_VOLUME_HTTP_MANIFEST_LOAD_H
#define DFS_VOLUME_HTTP_MANIFEST_LOAD_H

#include "net/client/manifest.h"
#include "net/sys/work.h"
#include "volume/http/handlers.h"

/* For needle_read.whole_bytes, to read a manifest: its JSON, and what a record has around it. */
#define MANIFEST_RECORD_MAX (MANIFEST_JSON_MAX + (128u << 10))

struct manifest_load {
    struct bytes stored; /* borrowed until it is parsed */
    bool compressed;
    void (*done)(struct manifest_load *x, int rc); /* only after DFS_EAGAIN */

    struct manifest m; /* the owner's, when rc is 0 */

    int rc;
    struct work work;
};
/* As manifest_parse(), or DFS_EAGAIN: done() will be called; until then neither x nor the stored bytes may go. */
int manifest_load_start(struct manifest_load *x, struct vs_loop *l);

#endif
