/* DeleteObject and DeleteObjects. */
#include <stdio.h>

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/object_key.h"
#include "needle/check.h"
#include "net/http/access_log.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define SLICE_MS 2u /* for which a batch may hold the loop while its keys are authorized */

/* Sets the conditions of a deletion, if it has any.  Returns an error, and does not respond. */
static enum s3_error parse_conditions(struct arena *a, struct bytes etag, struct bytes size, struct bytes time, S3__Deletion *d)
{
    uint64_t time_ms;

    if (etag.n == 0 && size.n == 0 && time.n == 0)
        return S3_OK;
    S3__Conditions *c = d->conditions = arena_message(a, &s3__conditions__descriptor);
    if (c == NULL || (c->if_match = arena_text(a, etag)) == NULL)
        return S3_SLOW_DOWN;
    c->has_size = size.n != 0;
    if (c->has_size && !bytes_u64(size, &c->size))
        return S3_INVALID_ARGUMENT;
    if (time.n != 0 && http_date_parse(time, &c->time_s) != 0 && iso_time_parse(time, &time_ms) == 0)
        c->time_s = time_ms / 1000;
    return time.n != 0 && c->time_s == 0 ? S3_INVALID_ARGUMENT : S3_OK;
}

static void call_holder(struct s3_request *r, S3__Deletion **deletions, size_t count, s3_result_step *next)
{
    S3__DeleteObjects call = S3__DELETE_OBJECTS__INIT;

    call.deletions = deletions;
    call.n_deletions = count;
    call.owner = s3_owner(r);
    s3_call(r, r->bucket, S3_CALL(DELETE_OBJECTS, delete_objects, &call), next);
}

/* The outcome of a deletion has no message.  Only a delete marker can lack room, and the holder denies only what is locked. */
static const char *message_of(const struct s3_request *r, uint32_t error)
{
    if (error == S3_ACCESS_DENIED && r->bucket->lock_enabled)
        return "The version is protected by object lock.";
    if (error != S3_INSUFFICIENT_STORAGE)
        return s3_error_info(error)->text;
    return "The cluster, or the index of this bucket's partition, has no room for a delete marker. "
           "Delete versions by their ids.";
}

static void on_deleted(struct s3_request *r, S3__Result *result)
{
    const char *version = s3_param(r, "versionId");
    uint32_t error = result->n_items == 1 ? result->items[0]->error : S3_INTERNAL_ERROR;

    if (error != S3_OK) {
        s3_failf(r, error, "%s", message_of(r, error));
        return;
    }
    const S3__Object *object = result->items[0]->object;
    bool is_marker = object != NULL && object->is_marker;
    s3_begin(r, 204);
    if (is_marker)
        http_reply_header(r->http, "x-amz-delete-marker", BYTES_LIT("true"));
    if (version != NULL)
        http_reply_header(r->http, "x-amz-version-id", bytes_str(version));
    else if (is_marker)
        s3_put_version(r, "x-amz-version-id", object, result->versioning);
    http_reply_bytes(r->http, BYTES_NONE);
}

void s3_delete_object(struct s3_request *r)
{
    S3__Deletion deletion = S3__DELETION__INIT, *deletions = &deletion;
    enum s3_error error = parse_conditions(&r->arena, s3_header(r, "if-match"), s3_header(r, "x-amz-if-match-size"),
                                           s3_header(r, "x-amz-if-match-last-modified-time"), &deletion);

    deletion.key = r->key;
    deletion.bypasses_governance = s3_bypasses_governance(r, r->key);
    if (!s3_may_compare(r, s3_header(r, "if-match"), r->key))
        s3_fail(r, S3_ACCESS_DENIED);
    else if (error != S3_OK)
        s3_fail(r, error);
    else if (s3_reject_header(r, "if-none-match") && s3_reject_header(r, "if-unmodified-since") &&
             s3_version_argument(r, s3_param(r, "versionId"), &deletion.version))
        call_holder(r, &deletions, 1, on_deleted);
}

/* ---- many objects ---- */

struct entry {
    S3__Deletion deletion;
    S3__VersionId version;
    const char *version_text; /* or NULL */
    enum s3_error error;      /* it was rejected here, and is not sent to the holder */
};

struct batch {
    struct s3_request *request;
    struct s3_cleanup logging;
    bool is_quiet;
    const struct xml_node *unparsed; /* the next <Object> */
    struct entry *entries;
    size_t count;
    S3__Deletion **accepted;
    const S3__Item **outcomes; /* of the accepted ones */
    size_t accepted_count, done;
    size_t logged, logged_accepted; /* so many entries have their lines in the access log, and so many of those were accepted */
};

static enum s3_error parse_entry(struct s3_request *r, const struct xml_node *node, struct entry *e)
{
    S3__Deletion *d = &e->deletion;
    struct bytes etag = bytes_str(xml_child_text(node, "ETag"));
    enum s3_error error = s3_key_error(d->key);

    e->version_text = xml_child_text(node, "VersionId");
    if (e->version_text != NULL && e->version_text[0] == '\0')
        e->version_text = NULL;
    if (error != S3_OK)
        return error;
    if (!s3_allows(r, &(struct s3_access){.action = "s3:DeleteObject", .right = S3__RIGHT__WRITE, .bucket = r->bucket,
                                          .key = d->key, .version = e->version_text}) ||
        !s3_may_compare(r, etag, d->key))
        return S3_ACCESS_DENIED;
    if (e->version_text != NULL) {
        if (!s3_version_parse(e->version_text, &e->version))
            return S3_NO_SUCH_VERSION;
        d->version = &e->version;
    }
    d->bypasses_governance = s3_bypasses_governance(r, d->key);
    return parse_conditions(&r->arena, etag, bytes_str(xml_child_text(node, "Size")),
                            bytes_str(xml_child_text(node, "LastModifiedTime")), d);
}

static bool parse_batch(struct s3_request *r, struct batch *b)
{
    const struct xml_node *root = xml_document(r, "Delete");

    if (root == NULL)
        return false;
    size_t count = xml_count(root, "Object");
    if (count == 0 || count > S3_PAGE_MAX)
        return s3_failf(r, S3_MALFORMED_XML, "The request must name 1 to %u objects.", S3_PAGE_MAX);
    b->is_quiet = bytes_ieq(bytes_str(xml_child_text(root, "Quiet")), BYTES_LIT("true"));
    if ((b->entries = s3_alloc(r, count * sizeof *b->entries)) == NULL ||
        (b->accepted = s3_alloc(r, count * sizeof(S3__Deletion *))) == NULL ||
        (b->outcomes = s3_alloc(r, count * sizeof(S3__Item *))) == NULL)
        return false;
    b->unparsed = xml_child(root, "Object");
    return true;
}

static void write_outcome(struct xml_writer *w, const struct entry *e, uint32_t error, const char *message,
                          const S3__Object *object)
{
    const char *element = error != S3_OK ? "Error" : "Deleted";
    char text[S3_ID_TEXT_BYTES + 1];

    xml_open(w, element);
    xml_echo(w, "Key", e->deletion.key);
    if (e->version_text != NULL)
        xml_echo(w, "VersionId", e->version_text);
    if (error != S3_OK) {
        xml_text(w, "Code", s3_error_info(error)->code);
        xml_text(w, "Message", message);
    } else if (object != NULL && object->is_marker) {
        xml_bool(w, "DeleteMarker", true);
        xml_text(w, "DeleteMarkerVersionId", s3_version_format(object, text));
    }
    xml_close(w, element);
}

static void send_outcomes(struct s3_request *r, const struct batch *b)
{
    const S3__Item **outcome = b->outcomes;
    struct xml_writer w;

    s3_begin(r, 200);
    xml_begin(&w, "DeleteResult");
    for (const struct entry *e = b->entries; e < b->entries + b->count; e++) {
        const S3__Item *item = e->error == S3_OK ? *outcome++ : NULL;
        uint32_t error = item != NULL ? item->error : e->error;
        if (error != S3_OK || !b->is_quiet)
            write_outcome(&w, e, error, item != NULL ? message_of(r, error) : s3_error_info(error)->text,
                          item != NULL ? item->object : NULL);
    }
    xml_send(r, &w);
}

/* `outcome` is the code of an error, or "-". */
static void log_entry(struct s3_request *r, const struct entry *e, int status, const char *outcome)
{
    char path[ACCESS_ITEM_PATH_MAX + 1], more[256], client[SENDER_TEXT_MAX], user[S3_SENDER_BYTES];

    snprintf(path, sizeof path, "/%s/%s", r->bucket_name, e->deletion.key);
    snprintf(more, sizeof more, "s3 BatchDeleteObject %s %s %s", r->bucket_name, outcome,
             e->deletion.version != NULL ? e->version_text : "-");
    http_log_access_item(r->http, &(struct access_item){.method = "DELETE", .path = bytes_str(path), .status = status},
                         sender_format(&r->sender, client), s3_sender_name(r, user), more);
}

/* Logs the entries whose outcome is known.  A request that has ended will learn no more, but the holder may delete the rest. */
static void log_entries(struct s3_request *r, struct batch *b, bool has_ended)
{
    if (!r->gateway->options->logs_batches || !log_access_is_open())
        return;
    for (; b->logged < b->count; b->logged++) {
        const struct entry *e = &b->entries[b->logged];
        uint32_t error = e->error;

        if (error == S3_OK && b->logged_accepted == b->done) {
            if (!has_ended)
                return;
            log_entry(r, e, http_logged_status(r->http), "Unknown");
            continue;
        }
        if (error == S3_OK)
            error = b->outcomes[b->logged_accepted++]->error;
        log_entry(r, e, error != S3_OK ? s3_error_info(error)->status : 204, error != S3_OK ? s3_error_info(error)->code : "-");
    }
}

static void log_rest(struct s3_cleanup *c)
{
    struct batch *b = CONTAINER_OF(c, struct batch, logging);

    log_entries(b->request, b, true);
}

static s3_result_step on_some_deleted;

static void delete_rest(struct s3_request *r, struct batch *b)
{
    log_entries(r, b, false);
    if (b->done < b->accepted_count)
        call_holder(r, b->accepted + b->done, b->accepted_count - b->done, on_some_deleted);
    else
        send_outcomes(r, b);
}

static void on_some_deleted(struct s3_request *r, S3__Result *result)
{
    struct batch *b = r->state;

    if (result->n_items == 0 || result->n_items > b->accepted_count - b->done) {
        s3_fail(r, S3_INTERNAL_ERROR);
        return;
    }
    for (size_t i = 0; i < result->n_items; i++)
        b->outcomes[b->done++] = result->items[i];
    delete_rest(r, b);
}

/* Matching a long key against a policy may take most of a millisecond. */
static void parse_entries(struct s3_request *r)
{
    struct batch *b = r->state;

    for (uint64_t until_ms = clock_mono_ms() + SLICE_MS; b->unparsed != NULL; b->unparsed = xml_next(b->unparsed)) {
        if (clock_mono_ms() > until_ms) {
            s3_wait(r, 0, parse_entries);
            return;
        }
        /* A misspelled VersionId or condition would delete what the client wants to keep. */
        if (!xml_has_only(r, b->unparsed, NAMES("Key", "VersionId", "ETag", "Size", "LastModifiedTime")))
            return;
        struct entry *e = &b->entries[b->count++];
        s3__deletion__init(&e->deletion);
        e->deletion.key = xml_child_text(b->unparsed, "Key");
        if (e->deletion.key == NULL || e->deletion.key[0] == '\0') {
            s3_failf(r, S3_MALFORMED_XML, "Every object needs a key.");
            return;
        }
        e->error = parse_entry(r, b->unparsed, e);
        if (e->error == S3_OK)
            b->accepted[b->accepted_count++] = &e->deletion;
    }
    b->request = r;
    b->logging.run = log_rest;
    s3_add_cleanup(r, &b->logging);
    delete_rest(r, b);
}

void s3_delete_objects(struct s3_request *r)
{
    struct batch *b = s3_new_state(r, sizeof *b);

    if (b != NULL && parse_batch(r, b))
        parse_entries(r);
}
