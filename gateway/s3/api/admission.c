/* Asks the holder for the current object and the bucket's usage before a large upload begins. */
#include "gateway/s3/api/admission.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/data/data.h"

/* Up to this size, storing a body in vain costs less than asking about every body. */
#define UNCHECKED_BYTES_MAX (256u << 10)

struct admission {
    uint64_t bytes, replaced_bytes;
    bool is_part;
    bool may_exceed_quota;
    const S3__Conditions *conditions;
    s3_step *next;
    void *handler_state;
};

static void admit(struct s3_request *r)
{
    const struct admission *a = r->state;

    r->state = a->handler_state;
    a->next(r);
}

static void on_usage(struct s3_request *r, S3__Result *result)
{
    const struct admission *a = r->state;
    uint64_t quota = r->bucket->quota_bytes;
    uint64_t used = result->usage != NULL ? result->usage->bytes + result->usage->old_bytes + result->usage->upload_bytes : 0;

    if (used + a->bytes - a->replaced_bytes > quota)
        s3_fail(r, S3_QUOTA_EXCEEDED);
    else
        admit(r);
}

static void on_exact_quota_left(struct s3_request *r, uint64_t bytes)
{
    const struct admission *a = r->state;

    if (a->bytes - a->replaced_bytes > bytes)
        s3_failf(r, S3_QUOTA_EXCEEDED, S3_FILES_EXCEED_QUOTA);
    else
        admit(r);
}

static void check_quota(struct s3_request *r)
{
    const struct admission *a = r->state;
    S3__Empty empty = S3__EMPTY__INIT;

    if (!a->may_exceed_quota || a->bytes == S3_LENGTH_UNKNOWN || a->bytes <= a->replaced_bytes)
        admit(r);
    else if (r->bucket->binding != NULL)
        s3_find_quota_left(r, true, on_exact_quota_left);
    else
        s3_call(r, r->bucket, S3_CALL(GET_USAGE, get_usage, &empty), on_usage);
}

static void on_current(struct s3_request *r, S3__Result *result)
{
    struct admission *a = r->state;
    enum s3_error error = result->error;

    if (error == S3_OK || error == S3_NO_SUCH_KEY)
        error = s3_check_conditions(a->conditions, result->object);
    if (error != S3_OK) {
        s3_fail(r, error);
        return;
    }
    if (result->versioning == S3__VERSIONING__SUSPENDED)
        a->replaced_bytes = UINT64_MAX; /* the null version may be noncurrent, so only the holder knows */
    else if (result->versioning == S3__VERSIONING__OFF && result->object != NULL)
        a->replaced_bytes = result->object->size;
    check_quota(r);
}

static void ask_holder(struct s3_request *r)
{
    const struct admission *a = r->state;
    S3__GetObject get = S3__GET_OBJECT__INIT;

    get.key = r->key;
    if (a->is_part || (a->conditions == NULL && !a->may_exceed_quota))
        check_quota(r);
    else
        s3_try_call(r, r->bucket, S3_CALL(GET_OBJECT, get_object, &get), on_current);
}

/* The upload needs this lookup anyway, and most then need no other. */
static void on_recent_quota_left(struct s3_request *r, uint64_t bytes)
{
    struct admission *a = r->state;

    a->may_exceed_quota = a->bytes != S3_LENGTH_UNKNOWN && a->bytes > bytes;
    ask_holder(r);
}

static void start(struct s3_request *r, struct admission wanted)
{
    bool has_binding = r->bucket->binding != NULL;

    if (wanted.bytes != S3_LENGTH_UNKNOWN && wanted.bytes > S3_PART_MAX) {
        s3_failf(r, S3_ENTITY_TOO_LARGE, "A single upload or part may have at most 5 GiB.");
        return;
    }
    wanted.may_exceed_quota = r->bucket->quota_bytes != 0;
    if (wanted.bytes <= UNCHECKED_BYTES_MAX || (wanted.conditions == NULL && !wanted.may_exceed_quota && !has_binding)) {
        wanted.next(r);
        return;
    }
    wanted.handler_state = r->state;
    struct admission *a = s3_new_state(r, sizeof *a);
    if (a == NULL)
        return;
    *a = wanted;
    if (has_binding)
        s3_find_quota_left(r, false, on_recent_quota_left);
    else
        ask_holder(r);
}

void s3_admit_object(struct s3_request *r, uint64_t bytes, const S3__Conditions *conditions, s3_step *next)
{
    start(r, (struct admission){.bytes = bytes, .conditions = conditions, .next = next});
}

void s3_admit_part(struct s3_request *r, uint64_t bytes, uint64_t replaced_bytes, s3_step *next)
{
    start(r, (struct admission){.bytes = bytes, .replaced_bytes = replaced_bytes, .is_part = true, .next = next});
}
