/* Builds the request that carries a file to a *peer*, the server of another replica: the file's bytes and all its metadata.
 *
 * The content must not be able to end the body early. So a dfs server that is known to accept raw ("bare") bytes gets them with
 * their length. Any other server, including SeaweedFS, gets a multipart form with a random boundary; the content is not inspected.
 * A server announces that it accepts raw bytes with REPLICA_HEADER, in its response to a replicated write that had this header. A
 * *stage* is the buffer that holds an upload, in memory or in a temporary file. Any thread may call these functions. */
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
    const struct stage *stage; /* the stage with the data, or NULL; if that is a file, `pieces` has only the data's length */
    struct early_send *early;  /* set by the owner if the upload was sent to peers while it arrived (early_send.h) */
    /* The texts around a form's data, and each format's headers; built on first use. */
    char *head, *tail, *form_headers, *bare_headers;
    /* the size and checksum that the peer must report in its response */
    uint64_t data_bytes;
    uint64_t text_bytes; /* the size of the data after decompression, if any */
    uint32_t crc;
    bool compressed;
};

/* Initializes the zeroed b with `count` pieces of data. meta, more_headers and the data must outlive b. Returns 0 or DFS_ENOMEM. */
int replica_body_init(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct bytes *data,
                      uint32_t count, uint64_t text_bytes, uint32_t crc);
/* Like replica_body_init(), with the data of a finished stage, which must outlive b too. A NULL stage is an empty file. */
int replica_body_init_staged(struct replica_body *b, const struct needle *meta, const char *more_headers, const struct stage *stage,
                             uint64_t text_bytes);
void replica_body_release(struct replica_body *b);
/* Sets the request's headers and body pieces, for raw bytes if `bare`, else for a form. They live as long as b. 0 or DFS_ENOMEM. */
int replica_body_request(struct replica_body *b, bool bare, struct bytes *headers, const struct bytes **pieces, uint32_t *count);

/* Whether a file's custom attributes (`pairs`, a JSON object) are few and short enough to be sent as Seaweed-* headers. */
bool replica_body_can_carry(struct bytes pairs);

/* Decodes the name and media type from the headers of a request with raw bytes, into `name` and `type`. Returns 0 or DFS_EINVAL. */
#define REPLICA_TEXT_MAX 256u
int replica_body_texts(const struct http_head *head, char name[REPLICA_TEXT_MAX], struct bytes *name_out,
                       char type[REPLICA_TEXT_MAX], struct bytes *type_out);
/* Whether the request's body is raw bytes rather than a form. */
bool replica_body_is_bare(const struct http_head *head);

#endif
