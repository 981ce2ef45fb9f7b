/* Deletes many objects, a bounded number at a time.  Each delete is an operation of object_client.h, with its retries, so it
 * reaches all replicas and works with SeaweedFS too.  The caller owns the struct and zeroes it.  Loop thread. */
#ifndef DFS_NET_CLIENT_DELETE_BATCH_H
#define DFS_NET_CLIENT_DELETE_BATCH_H

#include "net/client/object_client.h"

struct delete_batch {
    uint32_t count;  /* of objects */
    uint32_t window; /* deletes in flight; at least 1 */
    uint32_t limit;  /* fewer than that, or 0; result() may change it */
    /* Sets req->fid for object `index`, and any other field but `kind` and `done`.  slot is below `window`, and is not shared with
     * another delete in flight.  Returning false skips the object. */
    bool (*prepare)(struct delete_batch *b, uint32_t index, uint32_t slot, struct object_request *req);
    /* The outcome for an object that was not skipped, in any order.  Returning false starts no further deletes.  May be NULL. */
    bool (*result)(struct delete_batch *b, uint32_t index, const struct object_op *op);
    /* Called exactly once, last, with 0 or DFS_ECANCELLED, whatever the single outcomes were.  May free the batch. */
    void (*done)(struct delete_batch *b, int rc);

    /* private */
    const struct object_client *client;
    struct delete_slot *slots;
    uint32_t next, running;
    bool is_cancelled;
};

/* Returns DFS_EAGAIN if done() will be called later.  Otherwise done() is not called: 0 means that the batch has ended without a
 * request in flight, and DFS_ENOMEM that it has not begun.  prepare() and result() may run inside this call. */
int delete_batch_start(const struct object_client *c, struct delete_batch *b);
/* Cancels the deletes in flight as object_cancel() does, reports them to result(), and calls done() before it returns.  Not allowed
 * inside the batch's callbacks.  Does nothing if the batch is not running. */
void delete_batch_cancel(struct delete_batch *b);

#endif
