/* Responds to INIT, the kernel's first request.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_NEGOTIATION_H
#define DFS_GATEWAY_FS_FUSE_NEGOTIATION_H

#include "gateway/fs/fuse/library.h"

/* Call it right after mounting, before another thread uses the session.  The request is read into `buffer`.  Returns 0,
 * DFS_EPROTO, or the code of a system call. */
int negotiation_run(struct fuse_session *session, struct fuse_buf *buffer);

#endif
