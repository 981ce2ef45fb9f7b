/* The request body for a peer replica: the file's bytes, and all the metadata that the primary decided on.
 *
 * The content must not be able to terminate its own framing. A dfs server that is known to accept raw ("bare") bytes gets them
 * with their length. Any other server, including SeaweedFS, gets a form with a random boundary for each body; the content is not
 * inspected. A server announces that it accepts raw bytes with REPLICA_HEADER, in its response to a replicated write
 * that had this header. Pure, except for the random boundary; any thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_BODY_H
#define DFS_VOLUME_REPLICA_REPLICA_BODY_H

#include <stdint.h>

#include "needle/needle.h"
#include "net/http/http_parse.h"

struct early_send;
struct stage;

struct replica_body {
    const struct needle *meta;
    const char *more_headers; /* additional request header lines */
    struct bytes *pieces;     /* the form's head, data and tail; the data is pieces[1] to pieces[data_count] */
    uint32_t data_count;
    const struct stage *stage; /* set by the owner if the data is in a staging file; the data is then one piece without memory */
    struct early_send *early;  /* set by the owner if peers may have received most of the data already */
    char *head, *tail, *form_headers, *bare_headers; /* built on first use */
    /* what the peer must report */
    uint64_t data_bytes;
    uint64_t text_bytes; /* the size of the data after decompression, if any */
    uint32_t crc;
    bool compressed;
};

/* b must be zeroed. meta, more_headers and the bytes of the `count` pieces must outlive it. DFS_ENOMEM. */
int replica_body_init(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct bytes *data,
                      uint32_t count, uint64_t text_bytes, uint32_t crc);
/* The same for the content of a finished stage, which must outlive it too; NULL is an empty file. */
int replica_body_init_staged(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct stage *stage,
                             uint64_t text_bytes);
void replica_body_release(struct replica_body *b);
/* Returns the headers and pieces of the request, as a form or as raw bytes. They live as long as the body. DFS_ENOMEM. */
int replica_body_request(struct replica_body *b, bool bare, struct bytes *headers, const struct bytes **pieces, uint32_t *count);

/* Whether a needle's pairs, as Seaweed-* headers, fit into that request.  Any thread. */
bool replica_body_can_carry(struct bytes pairs);

/* Decodes the name and media type of a raw body. The results point into `name` and `type`. DFS_EINVAL. */
#define REPLICA_TEXT_MAX 256u
int replica_body_texts(const struct http_head *head, char name[REPLICA_TEXT_MAX], struct bytes *name_out,
                       char type[REPLICA_TEXT_MAX], struct bytes *type_out);
/* Whether the request's body is raw bytes rather than a form. */
bool replica_body_is_bare(const struct http_head *head);

#endif
