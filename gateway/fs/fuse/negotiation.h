/* Responds to INIT, the kernel's first request, and adapts later ones to libfuse.  Private to this directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_NEGOTIATION_H
#define DFS_GATEWAY_FS_FUSE_NEGOTIATION_H

#include "gateway/fs/fuse/request.h"

/* Call it right after mounting, before another thread uses the session.  The request is read into `buffer`.  Returns 0,
 * DFS_EPROTO, or the code of a system call. */
int negotiation_run(struct fuse_channel *c, struct fuse_buf *buffer);
/* Call it for each later request, before libfuse processes it.  It moves what libfuse does not expect into the channel. */
void negotiation_adapt_request(struct fuse_channel *c, struct fuse_buf *request);

#endif
