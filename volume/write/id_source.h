/* The file ids for uploads that come without one (POST /submit).
 *
 * Each HTTP loop has a source, which hands out ids from short-lived blocks (net/cluster/id_blocks.h).  An upload that finds no
 * block waits for an assign of its own.  The calls to the masters run on the control loop.  The leader checks the client's address
 * as it does for an assign, and chooses a volume of this server if one is suitable.
 *
 * Runs on the source's loop, unless noted otherwise. */
#ifndef DFS_VOLUME_WRITE_ID_SOURCE_H
#define DFS_VOLUME_WRITE_ID_SOURCE_H

#include "volume/http/handlers.h"

/* A block expires this long after it was requested. */
#define ID_SOURCE_BLOCK_LIFE_MS 1000u

/* A request that waits for its id.  It is embedded in zeroed memory of the request. */
struct id_wait {
    /* Called at most once.  It is not called if the request was rejected or redirected instead, or its client is gone. */
    void (*done)(struct id_wait *w, const struct fid *fid);
    /* private */
    struct http_req *r;
};

/* `masters` is called on `control` with `arg`.  Returns 0 or DFS_ENOMEM. */
int id_source_new(struct vs_loop *l, struct loop *control, volume_lookup_channel_fn *masters, void *arg, struct id_source **out);
/* Rejects the requests that wait.  Call it after the loops have ended, and before the ports are freed.  NULL is allowed. */
void id_source_stop(struct id_source *s);
/* Call it after the ports are freed, and the channels to the masters are closed.  NULL is allowed.  Any thread. */
void id_source_free(struct id_source *s);

/* Gets an id for the assign parameters in the request's query.  0: *out is set.  DFS_EAGAIN: w->done will be called, or the request
 * will get a response.  After any other code, the request has a response. */
int id_source_take(struct id_source *s, struct http_req *r, struct id_wait *w, struct fid *out);
/* Discards the ids of a volume in which a write has failed. */
void id_source_drop_volume(struct id_source *s, uint32_t volume_id);

#endif
