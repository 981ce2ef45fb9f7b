/* The body of a request: removes the framing of aws-chunked or of a form, and checks chunk signatures and the length.  These
 * functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_AUTH_PAYLOAD_H
#define DFS_GATEWAY_S3_AUTH_PAYLOAD_H

#include "gateway/s3/base/request.h"

/* Sets the options of the HTTP server that S3's clients need for their bodies. */
void s3_payload_configure(struct http_server_options *o);

/* Starts to read the body, and sends "100 Continue" if the client waits for it.  The sink is static.  This function and the next
 * may call it before they return. */
void s3_receive_body(struct s3_request *r, const struct s3_sink *sink);
/* Continues after the sink has taken less than it was given. */
void s3_resume_body(struct s3_request *r);
/* From the sink's end() on: a trailer of aws-chunked or of HTTP, by its name in lower case; p == NULL if there is none. */
struct bytes s3_trailer(struct s3_request *r, const char *name);

/* For the HTTP server's handler: see on_body() and on_end() of struct http_handler.  The request was paused in on_request().
 * After an early response, the rest of the body is read and dropped for up to 30 s, so that the client sees the response. */
int s3_payload_feed(struct s3_request *r, struct bytes in, size_t *taken);
void s3_payload_end(struct s3_request *r);

#endif
