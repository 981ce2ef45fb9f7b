/* What auth.c tells payload.c about the framing of a body.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_AUTH_FRAMING_H
#define DFS_GATEWAY_S3_AUTH_FRAMING_H

#include "gateway/s3/auth/form.h"
#include "gateway/s3/base/request.h"
#include "net/auth/sigv4.h"

/* Responds with the verdict's error, if it has one. */
bool s3_accept(struct s3_request *r, struct verdict v);

/* The body is aws-chunked.  Sets content_length.  The signer is NULL for unsigned chunks, and otherwise lasts as long as r. */
bool s3_expect_chunks(struct s3_request *r, struct sigv4_signer *signer, bool has_trailers);
/* Receives a form up to its file, which is then the content. */
void s3_receive_form(struct s3_request *r, void (*next)(struct s3_request *r, struct form *form));

#endif
