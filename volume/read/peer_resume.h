/* Continues a response with data from a *peer*, the server of another replica, when the local record turns out to be damaged after
 * the status has been sent.  Call these functions on the request's event loop. */
#ifndef DFS_VOLUME_READ_PEER_RESUME_H
#define DFS_VOLUME_READ_PEER_RESUME_H

#include "volume/read/read_op.h"

/* The query parameter that marks the request to the peer.  A server does not continue such a request from a further peer. */
#define PEER_RESUME_PARAM "resumed"

/* Prepares to fetch the rest of op's data from peers, and sets op->resume.  Returns false if there is no peer to ask, or no
 * memory. */
bool peer_resume_start(struct read_op *op, void (*ready)(struct read_op *op));
/* Sets *out to at most `want` bytes of the stored data at `off`, which the caller will read up to `end`.  After DFS_EAGAIN, ready()
 * is called.  Returns DFS_ECORRUPT if no peer has sent the bytes. */
int peer_resume_piece(struct peer_resume *p, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out);
/* Whether DFS_EAGAIN was the last result, and ready() has not been called since. */
bool peer_resume_is_awaited(const struct peer_resume *p);
/* Cancels the request to the peer, and frees p. */
void peer_resume_free(struct peer_resume *p);

#endif
