/* What is sent to a replica: the needle's bytes, and around them all that the first server decided about it.
 *
 * No content can end its envelope.  A dfs server that is known to take bare bytes gets them alone, with their length.  Every other
 * server, SeaweedFS too, gets a form whose boundary is drawn at random for each body, without a look at the content.
 * A server says that it takes bare bytes by REPLICA_HEADER: "bytes", in its answer to a replica write that had this header.
 * Pure, but for the random boundary; any thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_BODY_H
#define DFS_VOLUME_REPLICA_REPLICA_BODY_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/needle.h"
#include "net/http/http_parse.h"

struct stage;

struct replica_body {
    const struct needle *meta;
    const char *more_headers; /* lines for the request's head */
    struct bytes *pieces; /* of the form: head, data, tail; the data alone are pieces[1] to pieces[data_count] */
    uint32_t data_count;
    const struct stage *stage; /* set by the owner when the data are there and not in memory: they are one view without memory */
    char *head, *tail, *form_headers, *bare_headers; /* NULL until they are asked for */
    /* what the replica must have in the end */
    uint64_t data_bytes;
    uint64_t text_bytes;  /* of the data when they are inflated, or the same */
    uint32_t crc;
    bool compressed;
};

/* meta, more_headers and the bytes of the `count` views last as long as the body; text_bytes, crc: see above.  Zeroed before.
 * DFS_ENOMEM. */
int replica_body_init(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct bytes *data,
                      uint32_t count, uint64_t text_bytes, uint32_t crc);
void replica_body_release(struct replica_body *b);
/* The request that carries it, as a form or bare; all of it lasts as long as the body.  DFS_ENOMEM. */
int replica_body_request(struct replica_body *b, bool bare, struct bytes *headers, const struct bytes **pieces, uint32_t *count);

/* Whether a needle's pairs, as Seaweed-* headers, fit into that request.  Any thread. */
bool replica_body_can_carry(struct bytes pairs);

/* Name and type of a body that came as bare bytes; they point into name and type.  DFS_EINVAL. */
#define REPLICA_TEXT_MAX 256u
int replica_body_texts(const struct http_head *head, char name[REPLICA_TEXT_MAX], struct bytes *name_out,
                       char type[REPLICA_TEXT_MAX], struct bytes *type_out);
/* Whether the request's body is the bare bytes. */
bool replica_body_is_bare(const struct http_head *head);

#endif
