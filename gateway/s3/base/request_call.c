/* The calls of a request to partitions, which request.h declares. */
#include "gateway/s3/base/bucket_call.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/request.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define LOG_INTERVAL_MS 10000u

struct request_call {
    struct bucket_call call;
    struct s3_cleanup cleanup;
    struct s3_request *request;
    s3_result_step *next;
    s3_page_step *next_page; /* instead of `next` */
    bool wants_errors;
};

static void cancel_call(struct s3_cleanup *cleanup)
{
    bucket_call_cancel(&CONTAINER_OF(cleanup, struct request_call, cleanup)->call);
}

/* The cause names servers, so it goes to the log and not to the client. */
static void fail_call(struct request_call *c, int rc, const char *error)
{
    static struct log_gate gate;
    uint64_t more;
    const char *cause = error != NULL ? error : dfs_err_text(rc);
    bool logs = log_every(&gate, LOG_INTERVAL_MS, &more);

    if (logs && bucket_call_is_about_files(&c->call))
        log_warning("an S3 request to the files of '%s' has failed: %s", c->call.bucket->binding->name, cause);
    else if (logs)
        log_warning("an S3 request to partition %u has failed: %s", c->call.partition, cause);
    s3_fail(c->request, s3_error_of_cause(rc, error));
}

static void on_call_done(struct bucket_call *call, int rc, struct bytes response)
{
    struct request_call *c = CONTAINER_OF(call, struct request_call, call);
    struct s3_request *r = c->request;
    struct list_page page = {0};

    if (rc == 0 && c->next_page != NULL)
        list_page_parse(&r->arena, response, &page);
    else if (rc == 0)
        page.result = arena_unpack(&r->arena, &s3__result__descriptor, response);
    S3__Result *result = page.result;
    s3_enter(r);
    if (rc != 0)
        fail_call(c, rc, call->error);
    else if (result == NULL)
        fail_call(c, r->arena.failed ? DFS_ENOMEM : DFS_EPROTO, NULL);
    else if (result->error != S3_OK && !c->wants_errors)
        s3_fail_with(r, result);
    else if (!s3_has_ended(r) && c->next_page != NULL)
        c->next_page(r, &page);
    else if (!s3_has_ended(r))
        c->next(r, result);
    s3_leave(r);
}

static bool has_same_binding(const S3__Bucket *before, const S3__Bucket *now)
{
    return now->binding != NULL && now->binding->file_system == before->binding->file_system &&
           now->binding->subvolume == before->binding->subvolume;
}

static void send_if_still_bound(void *arg, const S3__Bucket *now)
{
    struct request_call *c = arg;
    const S3__Bucket *before = c->call.bucket;

    if (now == NULL || now->entry->id != before->entry->id)
        s3_fail(c->request, S3_NO_SUCH_BUCKET);
    else if (!has_same_binding(before, now))
        s3_failf(c->request, S3_SERVICE_UNAVAILABLE, "The bucket no longer serves the same files. Try again.");
    else
        bucket_call_proceed(&c->call);
}

/* The holder of a file system does not know its buckets, so it would accept a change from one that has lost its binding.  The
 * request may have waited for its body, for a lease or for earlier steps since it has found the bucket. */
static void confirm_binding(struct bucket_call *call)
{
    struct request_call *c = CONTAINER_OF(call, struct request_call, call);
    struct s3_request *r = c->request;

    s3_enter(r);
    s3_find_bucket_for(r, call->bucket->entry->name, send_if_still_bound, c);
    s3_leave(r);
}

static bool add_requester(struct s3_request *r, S3__Call *call)
{
    S3__Requester *who = arena_message(&r->arena, &s3__requester__descriptor);
    char *address = arena_alloc(&r->arena, SENDER_TEXT_MAX), *id = arena_text(&r->arena, http_req_id(r->http));

    if (who == NULL || address == NULL || id == NULL)
        return false;
    who->principal = r->signer != NULL ? r->signer->name : (char *)"Anonymous";
    who->address = (char *)sender_format(&r->sender, address);
    who->request_id = id;
    who->operation = (char *)r->operation->name;
    call->requester = who;
    return true;
}

static void start_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, struct request_call how)
{
    struct request_call *c = s3_alloc(r, sizeof *c);

    if (c == NULL)
        return;
    if (bucket != NULL && bucket->n_notifications != 0 && s3_call_changes(call) && !add_requester(r, call)) {
        s3_fail(r, S3_INTERNAL_ERROR);
        return;
    }
    if (bucket != NULL && s3_call_changes(call)) {
        char *sender = s3_alloc(r, S3_SENDER_BYTES);

        if (sender == NULL)
            return;
        call->sender = s3_sender_name(r, sender);
    }
    if (bucket != NULL && bucket->binding == NULL && r->signer != NULL)
        call->rights_stamp = r->signer->last_stamp;
    *c = how;
    c->cleanup.run = cancel_call;
    c->request = r;
    c->call.bucket = bucket;
    c->call.timeout_ms = S3_OUTAGE_MS;
    c->call.done = on_call_done;
    c->call.confirm_binding = confirm_binding;
    s3_add_cleanup(r, &c->cleanup);
    int rc = bucket_call_start(&c->call, s3_holders_of(r->gateway), call, &r->arena);

    if (rc != 0)
        fail_call(c, rc, NULL);
}

void s3_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next)
{
    start_call(r, bucket, call, (struct request_call){.next = next});
}

void s3_try_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next)
{
    start_call(r, bucket, call, (struct request_call){.next = next, .wants_errors = true});
}

void s3_call_list(struct s3_request *r, S3__List *list, s3_page_step *next)
{
    start_call(r, r->bucket, S3_CALL(LIST, list, list), (struct request_call){.next_page = next});
}
