/* Sends an upload to another server from the temporary file in which it is buffered (its *stage*), one piece at a time. The memory
 * needed does not depend on the size of the upload, so any number of uploads can be in progress.
 *
 * Reading the last piece checks that the file matches what was received. If it does not, the read fails and that piece is not sent.
 * The caller embeds and zeroes the struct, and uses it on the thread of `loop`. The file is read on the work pool. */
#ifndef DFS_VOLUME_REPLICA_STAGE_SEND_H
#define DFS_VOLUME_REPLICA_STAGE_SEND_H

#include "net/sys/work.h"
#include "volume/engine/stage.h"

#define STAGE_SEND_BYTES (256u * 1024u)

struct stage_send {
    const struct stage *stage; /* must stay valid while `busy` */
    bool growing;              /* the upload is still arriving, so only what is already in the file can be sent */
    struct loop *loop;
    struct work_pool *const *pool; /* the threads that read the file; *pool is NULL once the server is being freed */
    void (*ready)(struct stage_send *s, int rc); /* called when a read ends; if rc is 0, call stage_send_next() again */
    bool busy;                                   /* a read is in progress, so this struct must not be freed */

    /* private */
    struct stage_reader from;
    bool reads_growing; /* the value of `growing` when the current read began */
    char *buf;
    uint64_t off;
    size_t n;
    int rc;
    struct work work;
};

/* Sets *out to the bytes from `off` on, which stay valid until the next call, and returns 0. `off` must continue the previous
 * piece, or be 0. Returns DFS_EAGAIN if the bytes are not read yet; ready() is then called, unless a growing stage has no more
 * bytes in its file yet. Fails with DFS_ENOMEM, or with DFS_ECANCELLED if the pool is gone. */
int stage_send_next(struct stage_send *s, uint64_t off, struct bytes *out);
/* Frees the buffer. Must not be called while `busy`. */
void stage_send_release(struct stage_send *s);

#endif
