/* Reads an extent of a body: finds its chunks, reads one of them ahead, and keeps the sweep away from the body.  Private to this
 * directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_BODY_READER_H
#define DFS_GATEWAY_S3_DATA_BODY_READER_H

#include "gateway/s3/data/data.h"

struct body_reader;

/* Starts to read.  After DFS_EAGAIN, ready() is called when body_reader_next() may return something else, and never inside a
 * function of this header.  The reader ends with the request.  All pieces are in memory.  Returns NULL after
 * it has responded with an error. */
struct body_reader *body_reader_start(struct s3_request *r, const struct s3_extent *from,
                                      void (*ready)(void *arg), void *arg);
/* 0: *out is the next piece, which is valid until the next call.  1: the extent has ended.  DFS_EAGAIN.  Other codes are final. */
int body_reader_next(struct body_reader *b, struct http_piece *out);
/* What the client is told after such a final code. */
enum s3_error body_reader_error(const struct body_reader *b);
/* Whether the cause is that the body is a file, and has been overwritten since its lookup. */
bool body_reader_is_outdated(const struct body_reader *b);
/* Ends the read early, and releases its buffers. */
void body_reader_end(struct body_reader *b);

#endif
