/* Staged bytes on their way to another server, a piece at a time: an upload that waits in a file is sent from there, so that its
 * replicas cost no memory that grows with it, and any number of them can be under way.
 *
 * Like every reader of a stage it is told with the last piece whether all of it is what came; the call ends then before that piece
 * is sent.  Embedded in its owner, zeroed before use.  Loop thread; the file is read on the work pool. */
#ifndef DFS_VOLUME_REPLICA_STAGE_SEND_H
#define DFS_VOLUME_REPLICA_STAGE_SEND_H

#include "net/sys/work.h"
#include "volume/engine/stage.h"

#define STAGE_SEND_BYTES (256u * 1024u)

struct stage_send {
    const struct stage *stage; /* finished; stays until `busy` ends */
    struct loop *loop;
    struct work_pool *pool;
    void (*ready)(struct stage_send *s, int rc); /* after DFS_EAGAIN: ask again, or the read failed */
    bool busy;                                   /* a read is under way, which has to end before this may go */

    /* private */
    struct stage_reader from;
    char *buf;
    uint64_t off;
    size_t n;
    int rc;
    struct work work;
};

/* 0: *out are bytes from `off` on, valid until the next call; off goes on where the last ones ended, or is 0 again.  DFS_EAGAIN:
 * ready() will be called.  DFS_ENOMEM. */
int stage_send_next(struct stage_send *s, uint64_t off, struct bytes *out);
/* Not while busy. */
void stage_send_release(struct stage_send *s);

#endif
