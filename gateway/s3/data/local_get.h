/* Reads a range of a chunk from the file of the volume server in this process (net/local_store.h).  Private to this directory; the
 * gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_LOCAL_GET_H
#define DFS_GATEWAY_S3_DATA_LOCAL_GET_H

#include "net/local_store.h"

struct local_get {
    struct local_needle *needle; /* NULL once it has ended */
    uint32_t from, at, to;       /* in the needle: the range, and the end of what has been read */
    bool has_crc;                /* the whole needle is read, and `crc` is that of the bytes before `at` */
    uint32_t crc, stored_crc;
};

/* Returns false if the needle cannot be read in this way. */
bool local_get_start(struct local_get *l, const struct fid *fid, uint32_t needle_bytes, uint32_t from, uint32_t to);
/* 0: *out is the next piece, which has been verified in the buffer.  1: the range has ended.  DFS_EUNAVAILABLE: the read has
 * ended, and the caller must fetch the bytes from `at` on in another way. */
int local_get_next(struct local_get *l, char *buffer, uint32_t buffer_bytes, struct bytes *out);
/* Does nothing if the read has ended. */
void local_get_end(struct local_get *l);

#endif
