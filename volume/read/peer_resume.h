/* Continues a response from a peer replica when the local record turns out to be damaged after the status has been sent.
 * Loop thread. */
#ifndef DFS_VOLUME_READ_PEER_RESUME_H
#define DFS_VOLUME_READ_PEER_RESUME_H

#include "volume/read/read_op.h"

/* The query parameter of such a request.  A peer does not pass it on in turn. */
#define PEER_RESUME_PARAM "resumed"

/* Sets op->resume.  Returns false if no peer can be asked, or there is no memory. */
bool peer_resume_start(struct read_op *op, void (*ready)(struct read_op *op));
/* As read_stored_piece().  After DFS_EAGAIN, ready() is called.  DFS_ECORRUPT: no peer has sent the bytes. */
int peer_resume_piece(struct peer_resume *p, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out);
/* Whether DFS_EAGAIN was the last result, and ready() has not been called since. */
bool peer_resume_is_awaited(const struct peer_resume *p);
/* Cancels the request to the peer. */
void peer_resume_free(struct peer_resume *p);

#endif
