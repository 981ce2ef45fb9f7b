/* One S3 request, and what every handler needs: its arguments, calls to partitions, and the ways to respond.
 *
 * A handler is a chain of steps.  Each step ends the request with a response, or starts something that takes the next step as an
 * argument.  What is started and fails responds with the error itself, and the next step is then not called.  A function that
 * returns false has also responded.  A response may free the request at once, unless the gateway has called the running step,
 * so code outside a step uses s3_enter().  If the client disconnects, the request is freed between two steps, and its cleanups
 * cancel what is running.  Everything here runs on the gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_REQUEST_H
#define DFS_GATEWAY_S3_BASE_REQUEST_H

#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/list_page.h"
#include "gateway/s3/base/sender.h"
#include "gateway/service/arena.h"
#include "net/http/http_server.h"
#include "net/http/http_util.h"
#include "net/load/tenant_load.h"
#include "net/pb/s3.pb-c.h"

struct s3_request;
typedef void s3_step(struct s3_request *r);

enum s3_target { S3_ON_SERVICE, S3_ON_BUCKET, S3_ON_OBJECT };

/* Selects the operations on the trash, which are not part of S3. */
#define S3_TRASH_SUBRESOURCE "dfs-trash"

enum s3_operation_flag {
    S3_TAKES_DOCUMENT = 1 << 0,  /* the body is received and verified before run(), into `document` */
    S3_TAKES_CONTENT = 1 << 1,   /* run() receives the body itself */
    S3_SELF_AUTHORIZED = 1 << 2, /* run() calls s3_authorize() itself, because that needs the object or the document */
    S3_MAY_LACK_BUCKET = 1 << 3, /* it also runs if the bucket does not exist, and `bucket` is then NULL */
    S3_IS_STS = 1 << 4,          /* run() receives the body, authenticates and authorizes; errors have the format of STS */
    S3_FOR_ADMINS = 1 << 5,      /* only for an admin key that has no policy, and not for its sessions */
};

struct s3_operation {
    const char *name; /* "PutObject", for metrics and the access log */
    enum http_method method;
    enum s3_target target;
    const char *subresource; /* the query parameter that selects it, or NULL */
    const char *header;      /* a header that it also needs, or NULL */
    const char *action;      /* in policies: "s3:PutObject" */
    S3__Right right;         /* what a key needs for it */
    unsigned flags;
    s3_step *run;
};

/* Receives the content of a body, without any framing.  The bytes may be stored, but count only once end() is called. */
struct s3_sink {
    /* Returns how many bytes it has taken.  After fewer than all, nothing more arrives until s3_resume_body(). */
    size_t (*take)(struct s3_request *r, struct bytes in);
    /* The body is complete, its chunk signatures and its length are right, and s3_trailer() works. */
    s3_step *end;
    /* Both or neither.  A body without framing may be received straight into the memory that room() offers, if its size is not 0.
     * filled() then reports how many bytes have arrived there, all of which count as taken. */
    size_t (*room)(struct s3_request *r, void **p);
    void (*filled)(struct s3_request *r, size_t n);
};

/* What must be cancelled or freed when the request ends.  Its owner embeds it.  The last one added runs first. */
struct s3_cleanup {
    void (*run)(struct s3_cleanup *c);
    struct s3_cleanup *next;
};

/* Private to gateway/s3/load/waits.c. */
struct s3_waits {
    struct s3_cleanup cleanup;
    struct loop_timer poll;
    uint32_t queues; /* in which the request is now */
    uint64_t since_ms, past_ms;
    bool is_late, is_paced, was_dropped;
};

#define S3_LENGTH_UNKNOWN UINT64_MAX

struct s3_request {
    struct s3_gateway *gateway;
    struct http_req *http;
    struct arena arena;
    struct http_params params; /* of the query */
    const struct s3_operation *operation;
    char *bucket_name, *key;   /* decoded; "" if the request names none */
    bool is_host_style;
    struct sender sender;

    const S3__AccessKey *signer;      /* NULL: the request is anonymous.  Of a session or a service account, it is the parent */
    const S3__AccessKey *account;     /* the service account that has signed, or NULL */
    const struct s3_session *session; /* gateway/s3/auth/session.h; NULL unless the credentials are temporary */
    const char *session_name;         /* the same */
    const S3__Bucket *bucket;    /* may be a second old; the holder judges versioning, locks and quotas itself */
    uint64_t policy_time_s;      /* the Unix time for the conditions of policies; 0: the present */
    /* Headers from a link's query or a form's fields, with names in lower case.  A form's replace those of the HTTP request. */
    struct http_header *extra_headers;
    uint32_t extra_header_count;
    bool is_form;

    uint64_t content_length;       /* without framing, or S3_LENGTH_UNKNOWN */
    const uint8_t *content_sha256; /* 32 bytes that the content must hash to, or NULL.  Whoever receives the content checks it */
    struct bytes document;

    char tenant[TENANT_NAME_MAX]; /* that of `bucket`, once the request is admitted; or "" */
    bool has_transferred;         /* it has begun to read or write a chunk */
    bool was_limited;             /* it has waited for the -rate or -iops of its bucket or key */
    uint8_t restarts;             /* of a download whose file was overwritten */

    void *state;    /* the handler's */
    void *receiver; /* the sink's */

    /* private */
    struct s3_cleanup *cleanups;
    struct s3_waits waits;
    struct s3_limit_wait *limit_wait;
    struct tenant_counts counted; /* by s3_count_load() */
    uint64_t counted_period;      /* of tenant_load.h, at the last such call */
    struct s3_authentication *authentication;
    struct s3_payload *payload;
    struct s3_slow_response *slow;
    struct s3_procedure_run *procedure;
    bool waits_for_response; /* it holds the HTTP request, whose body is complete */
    LIST_ENTRY(s3_request) awaiting;
    enum s3_error error;
};

#define S3_SENDER_BYTES (S3_SENDER_MAX + 1)
/* The name of the key that has signed, with that of its session or service account after a slash; "-" without a key.  Returns out.
 */
char *s3_sender_name(const struct s3_request *r, char out[S3_SENDER_BYTES]);

/* For dispatch.c.  Creates the request of an HTTP request, and stores it in http->user.  NULL: out of memory. */
struct s3_request *s3_request_new(struct s3_gateway *g, struct http_req *http);
/* Keeps the request until it has a response.  The HTTP server needs that once the body is complete. */
void s3_request_await_response(struct s3_request *r);
/* Closes the connections of all such requests, so that the HTTP server can be freed.  Also after the loop has ended. */
void s3_abort_awaiting(struct s3_gateway *g);
/* Runs the cleanups, and frees the arena. */
void s3_request_release(struct s3_request *r);

/* ---- arguments ---- */

/* The first header of that name, which is in lower case, also from a link or a form; p == NULL if there is none. */
struct bytes s3_header(const struct s3_request *r, const char *name);
/* Visits all of them, with *at starting at 0.  NULL after the last.  A name may have any case. */
const struct http_header *s3_next_header(const struct s3_request *r, uint32_t *at);
/* A query parameter, or NULL. */
const char *s3_param(const struct s3_request *r, const char *name);
/* The owner of what the request creates in its bucket.  It is the name of the signer's key, or that of the bucket's owner if the
 * request is anonymous or the bucket's ownership controls say so. */
char *s3_owner(const struct s3_request *r);

/* ---- lifetime ---- */

/* Memory from the request's arena.  Returns NULL after it has responded with an error. */
void *s3_alloc(struct s3_request *r, size_t bytes);
/* Runs c->run() when the request ends, before its arena is freed. */
void s3_add_cleanup(struct s3_request *r, struct s3_cleanup *c);
/* Bracket code that continues a request from a callback.  The request stays valid between them, and may be freed by s3_leave(). */
void s3_enter(struct s3_request *r);
void s3_leave(struct s3_request *r);
/* Continues with `next` after at least that long, and not before the loop has served its other connections. */
void s3_wait(struct s3_request *r, uint32_t ms, s3_step *next);

/* ---- calls ---- */

/* The result is in the request's arena. */
typedef void s3_result_step(struct s3_request *r, S3__Result *result);
/* Sends a call, which is encoded at once, to the partition of `bucket`, or to the first one if that is NULL.  An error in the
 * result is responded with, and `next` is not called. */
void s3_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next);
/* The same, but `next` also gets a result with an error. */
void s3_try_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next);
/* The same as s3_call() for a list of the request's bucket.  The page is valid only during `next`. */
typedef void s3_page_step(struct s3_request *r, const struct list_page *page);
void s3_call_list(struct s3_request *r, S3__List *list, s3_page_step *next);

/* ---- responses ---- */

/* Whether the response is complete, or the client has gone.  Unlike http->replied, it is false during s3_keep_alive(). */
bool s3_has_ended(const struct s3_request *r);
/* Starts a response, with its CORS headers.  The handler adds headers with http_reply_header(), and ends it with
 * http_reply_bytes(), http_reply_source() or xml_send(). */
void s3_begin(struct s3_request *r, int status);
/* A whole response without a body. */
void s3_respond(struct s3_request *r, int status);
/* Responds with an error and its usual text.  These three return false, and do nothing if the request has its response. */
bool s3_fail(struct s3_request *r, enum s3_error error);
bool s3_failf(struct s3_request *r, enum s3_error error, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Responds with the error of a result. */
bool s3_fail_with(struct s3_request *r, const S3__Result *result);
/* Ends a response that s3_begin() has started with the error's status, and that has headers of its own.  message may be NULL. */
bool s3_fail_begun(struct s3_request *r, enum s3_error error, const char *message);
/* An element that AWS adds to an error document.  The value is text. */
struct s3_error_field {
    const char *name, *value;
};
/* The same with further elements, which end with one without a name. */
bool s3_fail_begun_with(struct s3_request *r, enum s3_error error, const char *message, const struct s3_error_field *fields);
/* For an operation that may take long and responds with XML.  If it has not ended after 10 s, the response begins with status 200
 * and the XML declaration, and gets a space every 10 s.  xml_send() or an error then completes it, and later headers are dropped.
 * put_headers() adds all headers of a success to such a response.  It is NULL if some are known only at the end. */
void s3_keep_alive(struct s3_request *r, s3_step *put_headers);
/* Lowers both times to a second, but the first only if no header is lost by that.  No effect without s3_keep_alive(). */
void s3_hasten_keep_alive(struct s3_request *r);
/* For http_server_options.format_error. */
size_t s3_format_http_error(int status, struct bytes message, struct bytes request_id, char *out);

#endif
