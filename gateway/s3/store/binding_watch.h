/* Tells the status which of a partition's buckets serve nothing, because their files are removed, or their binding is incomplete or
 * suspended.  A file system does not know its buckets, and an idle bucket gets no request that would fail, so the holder of the
 * buckets asks every few seconds.  A partition without a binding has no timer, and calls nobody.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_STORE_BINDING_WATCH_H
#define DFS_GATEWAY_S3_STORE_BINDING_WATCH_H

#include "gateway/s3/store/txn.h"

struct binding_watch;

/* The holder is borrowed until the end.  DFS_ENOMEM. */
int binding_watch_new(struct s3_holder *h, struct binding_watch **out);
/* Call it when the holder's sums say that there are bindings.  The watch goes on for as long as they do. */
void binding_watch_wake(struct binding_watch *w);
/* What the last complete pass has found. */
void binding_watch_report(const struct binding_watch *w, struct s3_broken_bindings *out);
/* The first cancels its calls, and starts no further one.  Both accept NULL. */
void binding_watch_stop(struct binding_watch *w);
void binding_watch_free(struct binding_watch *w);

#endif
