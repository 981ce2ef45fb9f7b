/* A call about the objects of a bucket that has a binding, to the holder of that file system.  It waits for the leases of mounts
 * and for room, and joins the steps of a list or a completion, so its response is what the holder of an ordinary bucket would send.
 * Only bucket_call.c uses it.  The loop of its partitions. */
#ifndef DFS_GATEWAY_S3_BASE_FILE_CALL_H
#define DFS_GATEWAY_S3_BASE_FILE_CALL_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"
#include "net/text/text_buffer.h"

/* The caller zeroes it once, sets the public members, and keeps it and what they point to until done() or file_call_cancel(). */
struct file_call {
    struct loop *loop;
    struct partitions *partitions; /* of the service FS_SERVICE */
    const S3__Bucket *bucket;
    struct bytes request; /* a packed S3__Call */
    bool changes;         /* s3_call_changes() of that */
    uint32_t timeout_ms;  /* for which it waits for a holder, a lease or room */
    /* May be NULL.  Called before each sending, the first too, which then waits for file_call_send() or file_call_cancel(). */
    void (*before_send)(struct file_call *c);
    /* As in struct partition_call.  It may free or restart the call. */
    void (*done)(struct file_call *c, int rc, struct bytes response);
    void *arg;
    const char *error;

    /* private */
    struct partition_call call;
    struct arena packed;
    struct text_buffer items, position; /* of a list */
    uint32_t listed, list_calls, waits;
    uint64_t deadline_ms;
    struct loop_timer pause;
    bool is_running;
};

/* Returns 0 if done() will be called.  DFS_ENOMEM, DFS_ETOOBIG, DFS_EINVAL. */
int file_call_start(struct file_call *c);
/* Follows before_send(), at once or later.  If it fails, it calls done() before it returns. */
void file_call_send(struct file_call *c);
/* Ends the call without done(), if it is running. */
void file_call_cancel(struct file_call *c);

#endif
