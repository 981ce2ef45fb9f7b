/* Reads the signature of a request, and rebuilds the text that its sender must have signed.
 * Pure, except that credential_time_s() may replace the given time; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_SIGNATURE_H
#define DFS_GATEWAY_S3_AUTH_SIGNATURE_H

#include "gateway/s3/auth/verdict.h"
#include "gateway/service/arena.h"
#include "net/auth/sigv4.h"
#include "net/http/http_parse.h"

#define SIGNATURE_SKEW_MAX_S (15u * 60u)
#define SIGNATURE_LINK_MAX_S (7u * 86400u)
#define SIGNATURE_PARAMS_MAX 256u

/* Replaces the headers of one name by a single one, with commas between the values.  That is the form in which they are signed, so
 * nobody can hide the end of a signed value from a handler by moving it to a second header. */
struct verdict signature_join_headers(struct arena *a, struct http_head *head);
/* Makes headers of the query's x-amz-* parameters, except those of the signature itself and those that the head has too.  A
 * Version 2 link can also carry Content-Type and Content-MD5.  They are sorted by name. */
struct verdict signature_query_headers(struct arena *a, const struct http_head *head, const struct http_params *params,
                                       struct http_header **headers, uint32_t *count);

/* A request after those two steps. */
struct signed_request {
    const struct http_head *head;
    const struct http_params *params;
    const struct http_header *query_headers;
    uint32_t query_header_count;
    const char *host_bucket; /* the bucket that the Host header names, or NULL */
    const char *subresource; /* the parameter that has selected the operation, or NULL */
    /* Only of a request to STS: the SHA-256 of its body, in hex.  Its signature must be of Version 4, in the header, and cover
     * that. */
    struct bytes body_sha256;
};

enum signature_kind { SIGNATURE_NONE, SIGNATURE_V4, SIGNATURE_V2 };

/* What a request claims.  The views point into the request. */
struct signature {
    enum signature_kind kind;
    struct bytes key_id, value;
    struct bytes payload_hash; /* x-amz-content-sha256, or what stands for it if there is none */
    bool is_link;
    bool is_for_sts; /* the scope may have the service "sts" */
    /* Version 4 */
    struct bytes scope, signed_headers;
    char time[SIGV4_TIME_BYTES + 1];
    uint64_t age_s; /* of a link or a form, when it arrived */
};

/* Reads the Authorization header or the parameters of a link, and checks their time against now_s. */
struct verdict signature_parse(const struct signed_request *q, uint64_t now_s, struct signature *s);
/* Sets the age from a form's x-amz-date.  Without a valid one, the form is as old as can be. */
void signature_date_form(struct bytes date, uint64_t now_s, struct signature *s);
/* Sets key_id and scope from "ID/20130524/us-east-1/s3/aws4_request", with any region.  False: it is malformed. */
bool signature_parse_credential(struct bytes credential, struct signature *s);

/* Clients disagree about the text that they sign, so a server tries these forms in turn. */
enum signed_form {
    SIGNED_USUALLY,
    SIGNED_WITH_OTHER_PATH, /* Version 4: the path as it was sent.  Version 2: the path of a bucket with a slash after it */
    SIGNED_AS_SENT,         /* Version 4 in a header: the path and the query as they were sent, as curl 7 does */
    SIGNED_FORMS,
};

/* Appends the canonical request of Version 4, or the string to sign of Version 2.  Rejects a request if that text would leave out
 * something that decides what the request does. */
struct verdict signature_text(const struct signed_request *q, const struct signature *s, enum signed_form form,
                              struct text_buffer *out);
/* Whether `signature` is the HMAC-SHA-1 of the text, in base64.  Compares in constant time. */
bool signature_v2_matches(struct bytes secret, struct bytes text, struct bytes signature);

#endif
