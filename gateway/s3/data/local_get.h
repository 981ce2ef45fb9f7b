/* Reads a range of a chunk from the file of the volume server in this process (net/local_store.h).  Private to this directory; the
 * gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_LOCAL_GET_H
#define DFS_GATEWAY_S3_DATA_LOCAL_GET_H

#include "net/http/http_server.h"
#include "net/local_store.h"

struct local_get {
    struct local_needle *needle; /* NULL once it has ended */
    uint32_t from, at, to;       /* in the needle: the range, and the end of what has been read */
    uint32_t offered;            /* the bytes after `at` that the socket has taken from the file, or that the HTTP server holds */
    bool has_crc;                /* the whole needle is read, and `crc` is that of the bytes before `at` and the offered ones */
    uint32_t crc, stored_crc;
};

/* Returns false if the needle cannot be read in this way. */
bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to);
/* 0: *out is the next piece, which has just been verified.  It is in the buffer, or with `takes_files` may be a range of the file.
 * 1: the range has ended.  DFS_EUNAVAILABLE: the read has ended, and the caller must fetch the bytes from `at` on in another way.
 */
int local_get_next(struct local_get *l, bool takes_files, char *buffer, uint32_t buffer_bytes, struct http_piece *out);
/* The last `bytes` of the latest piece, which was a range of the file, were not sent. */
void local_get_unsent(struct local_get *l, uint32_t bytes);
/* Does nothing if the read has ended.  While `offered` is not 0, the HTTP server may still use the descriptor. */
void local_get_end(struct local_get *l);

#endif
