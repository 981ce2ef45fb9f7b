/* Sends a staged upload to another server from its staging file, one piece at a time. The memory needed does not depend on the
 * size of the upload, so any number of them can be in progress.
 *
 * Like every reader of a stage, it learns with the last piece whether the file matches what was received; if not, the call ends
 * before that piece is sent. Embedded in its owner, zeroed before use. Loop thread; the file is read on the work pool. */
#ifndef DFS_VOLUME_REPLICA_STAGE_SEND_H
#define DFS_VOLUME_REPLICA_STAGE_SEND_H

#include "net/sys/work.h"
#include "volume/engine/stage.h"

#define STAGE_SEND_BYTES (256u * 1024u)

struct stage_send {
    const struct stage *stage; /* must stay valid while `busy` */
    bool growing;              /* the stage is not finished yet, so only what is in its file can be sent */
    struct loop *loop;
    struct work_pool *const *pool; /* *pool is NULL once the server is being freed */
    void (*ready)(struct stage_send *s, int rc); /* follows DFS_EAGAIN: 0 to call again, or the read error */
    bool busy;                                   /* a read is in progress, so this must not be freed */

    /* private */
    struct stage_reader from;
    bool reads_growing; /* `growing` when the read began */
    char *buf;
    uint64_t off;
    size_t n;
    int rc;
    struct work work;
};

/* Returns 0 with the bytes from `off` on in *out, valid until the next call. off must continue the previous piece, or be 0.
 * DFS_EAGAIN: ready() will be called, unless a growing stage has no more bytes in its file yet. DFS_ENOMEM. */
int stage_send_next(struct stage_send *s, uint64_t off, struct bytes *out);
/* Frees the buffer. Must not be called while `busy`. */
void stage_send_release(struct stage_send *s);

#endif
