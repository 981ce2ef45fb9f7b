/* Sends a range of a chunk from the file of the volume server in this process (net/local_store.h).  Private to this directory; the
 * gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_LOCAL_GET_H
#define DFS_GATEWAY_S3_DATA_LOCAL_GET_H

#include "net/http/http_server.h"
#include "net/local_store.h"

/* The end of the range is sent from memory, and only after the CRC has matched. */
#define LOCAL_TAIL_BYTES 4096u

/* The sizes of a buffer for local_get_copy(): a piece and a page. */
#define LOCAL_BUFFER_BYTES     (68u << 10)
#define LOCAL_BUFFER_BYTES_MAX (132u << 10)

struct local_get {
    struct local_needle *needle; /* NULL once it has ended */
    uint32_t from, at, to;       /* in the needle: the range, and the end of what has been sent and added to the CRC */
    uint32_t offered;            /* the bytes after `at` that the socket has taken, or that the HTTP server still holds */
    bool is_whole;               /* only then is the CRC computed */
    uint32_t crc, stored_crc;
};

/* Returns false if the needle cannot be sent in this way.  The range must be longer than LOCAL_TAIL_BYTES. */
bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to);
/* 0: *out is the next piece.  The last one is in `tail`, and ends the read; the caller then compares the two CRCs.  Any other
 * result also ends it.  DFS_EUNAVAILABLE: the caller must fetch the bytes from `at` on in another way.  DFS_EIO, DFS_ECORRUPT:
 * bytes that were sent cannot be verified. */
int local_get_next(struct local_get *l, char tail[LOCAL_TAIL_BYTES], struct http_piece *out);
/* The same for a caller that needs all pieces in memory.  The last one is that after which `at` equals `to`. */
int local_get_copy(struct local_get *l, char *buffer, uint32_t buffer_bytes, struct http_piece *out);
/* The last `bytes` of the latest piece were not sent.  err is the errno of that, or 0 if the socket is full. */
void local_get_unsent(struct local_get *l, uint32_t bytes, int err);
/* Does nothing if the read has ended.  While `offered` is not 0, the HTTP server may still use the descriptor. */
void local_get_end(struct local_get *l);

#endif
