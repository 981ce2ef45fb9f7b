/* Supplies the file ids for uploads that come without one (POST /submit).
 *
 * Each HTTP event loop has a source, which hands out ids from *blocks*: short-lived ranges of ids that the leading master has
 * granted (net/cluster/id_blocks.h).  An upload that finds no block waits for an *assign* of its own, which is a call to the master
 * for an id. The master checks the client's address, and chooses a volume of this server if one is suitable.
 *
 * The calls to the masters run on the server's control loop.  Everything else runs on the source's loop, unless noted otherwise. */
#ifndef DFS_VOLUME_WRITE_ID_SOURCE_H
#define DFS_VOLUME_WRITE_ID_SOURCE_H

#include "volume/http/handlers.h"

/* A block expires this long after it was requested. */
#define ID_SOURCE_BLOCK_LIFE_MS 1000u

/* A request that waits for its file id.  The caller embeds this struct in the request's memory, zeroes it, and sets `done`. */
struct id_wait {
    /* Gets the id.  It is not called if the request was rejected or redirected instead, or if its client is gone. */
    void (*done)(struct id_wait *w, const struct fid *fid);
    /* private */
    struct http_req *r;
};

/* Creates the source of loop l.  masters(arg) runs on `control`, and returns a channel to a master.  Returns 0 or DFS_ENOMEM. */
int id_source_new(struct vs_loop *l, struct loop *control, volume_lookup_channel_fn *masters, void *arg, struct id_source **out);
/* Rejects the waiting requests.  Call it after the loops have ended, and before the HTTP servers are freed.  NULL is allowed. */
void id_source_stop(struct id_source *s);
/* Frees the source, after the HTTP servers are freed and the channels to the masters are closed.  NULL is allowed.  Any thread. */
void id_source_free(struct id_source *s);

/* Gets an id for the assign parameters in the request's query.  0: *out is set.  DFS_EAGAIN: w->done will be called, or the request
 * will get a response.  After any other code, the request has a response. */
int id_source_take(struct id_source *s, struct http_req *r, struct id_wait *w, struct fid *out);
/* Discards the source's unused ids of a volume.  Call it when a write to that volume has failed. */
void id_source_drop_volume(struct id_source *s, uint32_t volume_id);

#endif
