/* Looks up an object for a request, and decides what the signer may learn about it. */
#include "gateway/s3/api/lookup.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/load/limits.h"

bool s3_may_list(const struct s3_request *r, const S3__Bucket *bucket, const char *key)
{
    struct s3_access access = {.action = "s3:ListBucket", .right = S3__RIGHT__READ, .bucket = bucket, .key = "", .prefix = key};
    struct s3_access read = {.action = "s3:GetObject", .right = S3__RIGHT__READ, .bucket = bucket, .key = key};

    return s3_allows(r, &access) || (s3_follows_minio(r) && s3_allows(r, &read));
}

/* A lookup of a file may recall a mount's leases, which a stranger must not be able to cause. */
bool s3_may_look_up(const struct s3_request *r, const struct s3_access *read, S3__GetObject *get)
{
    S3__Object public_object = S3__OBJECT__INIT;
    struct s3_access hoped = *read;

    hoped.is_preliminary = true;
    if (read->bucket->binding == NULL || s3_allows(r, &hoped) || s3_may_list(r, read->bucket, read->key))
        return true;
    public_object.acl = S3__ACL__PUBLIC_READ;
    hoped.object = &public_object;
    get->needs_public_acl = true;
    return s3_allows(r, &hoped);
}

/* The error says whether the request has met a delete marker.  A holder has one error for all missing parts, but S3 has another for
 * those of a read. */
static void fail_with_result(struct s3_request *r, const S3__Result *result)
{
    bool is_marker = result->object != NULL && result->object->is_marker;
    enum s3_error error = result->error == S3_INVALID_PART ? S3_INVALID_PART_NUMBER : result->error;

    s3_begin(r, s3_error_info(error)->status);
    if (is_marker || result->error == S3_NO_SUCH_KEY)
        http_reply_header(r->http, "x-amz-delete-marker", bytes_str(is_marker ? "true" : "false"));
    if (is_marker)
        s3_put_version(r, "x-amz-version-id", result->object, result->versioning);
    if (is_marker && result->error == S3_METHOD_NOT_ALLOWED) {
        http_reply_header(r->http, "Allow", BYTES_LIT("DELETE"));
        s3_put_date(r, "Last-Modified", result->object->time_s);
    }
    s3_fail_begun(r, error, result->message[0] != '\0' ? result->message : NULL);
}

/* A read of an object has not been authorized before the lookup, and reveals a missing key only to a sender who may list it. */
static bool may_see_result(struct s3_request *r, const S3__Result *result)
{
    bool is_missing = result->error == S3_NO_SUCH_KEY || result->error == S3_NO_SUCH_VERSION;

    if (is_missing && (r->operation->flags & S3_SELF_AUTHORIZED) != 0)
        return s3_may_list(r, r->bucket, r->key) || s3_fail(r, S3_ACCESS_DENIED);
    return result->error == S3_NO_SUCH_BUCKET || s3_authorize(r, result->object, NULL);
}

struct object_lookup {
    s3_result_step *next;
    S3__Result *result;
};

static void pass_result(struct s3_request *r)
{
    const struct object_lookup *lookup = r->state;

    if (lookup->result->error != S3_OK)
        fail_with_result(r, lookup->result);
    else
        lookup->next(r, lookup->result);
}

static void pass_result_if_visible(struct s3_request *r)
{
    const struct object_lookup *lookup = r->state;

    if (may_see_result(r, lookup->result))
        pass_result(r);
}

static void on_delayed(struct s3_request *r)
{
    s3_preauthorize_again(r, pass_result_if_visible);
}

static void on_result(struct s3_request *r, S3__Result *result)
{
    struct object_lookup *lookup = r->state;
    bool sends_content = r->http->head.method == HTTP_GET && r->operation->subresource == NULL && result->object != NULL;
    bool shows_right = !r->http->is_authorized && result->error != S3_NO_SUCH_BUCKET;

    if (!may_see_result(r, result))
        return;
    r->http->is_authorized |= shows_right;
    lookup->result = result;
    if (!shows_right || s3_limits_admit(r, sends_content ? result->object->size : 0, on_delayed) == S3_ADMITTED)
        pass_result(r);
}

void s3_look_up_parts(struct s3_request *r, S3__GetObject *get, s3_result_step *next)
{
    const struct s3_access read = {.action = r->operation->action,
                                   .right = r->operation->right,
                                   .bucket = r->bucket,
                                   .key = r->key,
                                   .version = s3_param(r, "versionId")};
    struct object_lookup *state = s3_new_state(r, sizeof *state);

    if (state == NULL || !s3_version_argument(r, read.version, &get->version))
        return;
    if (!s3_may_look_up(r, &read, get)) {
        s3_fail(r, S3_ACCESS_DENIED);
        return;
    }
    state->next = next;
    get->key = r->key;
    s3_try_call(r, r->bucket, S3_CALL(GET_OBJECT, get_object, get), on_result);
}

void s3_look_up(struct s3_request *r, s3_result_step *next)
{
    S3__GetObject get = S3__GET_OBJECT__INIT;
    s3_look_up_parts(r, &get, next);
}

static void on_attribute_set(struct s3_request *r, S3__Result *result)
{
    if (result->error != S3_OK) {
        fail_with_result(r, result);
        return;
    }
    s3_begin(r, r->http->head.method == HTTP_DELETE ? 204 : 200);
    s3_put_version(r, "x-amz-version-id", result->object, result->versioning);
    http_reply_bytes(r->http, BYTES_NONE);
}

struct attribute_change {
    S3__SetObject call;
    S3__Object values;
};

/* The hard links of a file share its tags, and nobody knows their keys.  `present` is NULL unless a policy tests its tags. */
static void send_change(struct s3_request *r, const S3__Object *present)
{
    struct attribute_change *c = r->state;

    if (r->bucket->binding != NULL && c->call.attribute == S3__ATTRIBUTE__OBJECT_TAGS)
        c->values.has_links = s3_allows_every_key(r, present, &c->values);
    s3_try_call(r, r->bucket, S3_CALL(SET_OBJECT, set_object, &c->call), on_attribute_set);
}

/* The holder rejects the change if the version no longer has the tags by which it was authorized. */
static void set_if_tags_allow(struct s3_request *r, S3__Result *result)
{
    struct attribute_change *c = r->state;

    if (!s3_authorize(r, result->object, &c->values))
        return;
    if (result->error != S3_OK) {
        fail_with_result(r, result);
        return;
    }
    c->call.expects_tags = true;
    c->call.expected_tags = result->object->tags;
    c->call.n_expected_tags = result->object->n_tags;
    send_change(r, result->object);
}

void s3_set_attribute(struct s3_request *r, S3__Attribute attribute, const S3__Object *values)
{
    struct attribute_change *c = s3_new_state(r, sizeof *c);
    S3__GetObject get = S3__GET_OBJECT__INIT;

    if (c == NULL || !s3_version_argument(r, s3_param(r, "versionId"), &get.version))
        return;
    s3__set_object__init(&c->call);
    c->values = *values;
    c->call.key = get.key = r->key;
    c->call.version = get.version;
    c->call.attribute = attribute;
    c->call.values = &c->values;
    c->call.bypasses_governance = s3_bypasses_governance(r, r->key);
    if (s3_needs_existing_tags(r))
        s3_try_call(r, r->bucket, S3_CALL(GET_OBJECT, get_object, &get), set_if_tags_allow);
    else if (s3_authorize(r, NULL, values))
        send_change(r, NULL);
}

/* As in RFC 9110, an ETag takes precedence over a date, and a malformed date is no condition. */
enum s3_verdict s3_read_conditions(const struct s3_request *r, const S3__Object *object, bool is_copy_source)
{
#define CONDITION(name) s3_header(r, is_copy_source ? "x-amz-copy-source-" name : (name))
    struct bytes match = CONDITION("if-match"), unmodified = CONDITION("if-unmodified-since");
    struct bytes none_match = CONDITION("if-none-match"), modified = CONDITION("if-modified-since");
#undef CONDITION
    uint64_t since_s;

    if (match.n != 0 ? !s3_etag_listed(match, object)
                     : unmodified.n != 0 && http_date_parse(unmodified, &since_s) == 0 && object->time_s > since_s)
        return S3_CONDITION_FAILS;
    if (none_match.n != 0 ? s3_etag_listed(none_match, object)
                          : modified.n != 0 && http_date_parse(modified, &since_s) == 0 && object->time_s <= since_s)
        return S3_NOT_MODIFIED;
    return S3_PROCEED;
}
