/* Receives the document of a request.  The buffer grows with the bytes that arrive, not with those announced.
 *
 * The large documents of all requests share a budget.  A document counts until its request ends, and once it is complete, so does
 * the tree that it will be parsed into.  A bucket may be open to anybody, so anonymous requests have a budget of their own.  When a
 * budget is used up, the incomplete documents that have been silent for the longest time are rejected to make room.
 *
 * The budgets are those of the process.  Any loop may evict an incomplete document, and its own loop then rejects it. */
#include <stdlib.h>

#include "gateway/s3/auth/payload.h"
#include "gateway/s3/base/xml.h"
#include "gateway/s3/data/context.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/digests.h"
#include "needle/check.h"

#define UNCOUNTED_BYTES (16u << 10) /* of each document */
#define SIGNED_SHARE 4u             /* of -requestMB */
#define ANONYMOUS_SHARE 32u
#define TAG_BYTES 32u /* in the tree, beside its name and text; an element usually has two tags */

struct document_receiver {
    struct s3_cleanup cleanup;
    struct digests digests;
    char *buffer;
    size_t bytes, capacity;
    struct s3_request *request;
    struct document_budget *budget;
    struct s3_data *data;
    size_t counted;             /* in the budget; under the lock while the document is listed */
    struct document_list *list; /* the budget's incomplete ones, the loop's evicted ones, or NULL; under the lock */
    TAILQ_ENTRY(document_receiver) link;
    s3_step *next;
};

static void lock(struct s3_data *data)
{
    pthread_mutex_lock(&data->budgets->documents_lock);
}

static void unlock(struct s3_data *data)
{
    pthread_mutex_unlock(&data->budgets->documents_lock);
}

static void move_locked(struct document_receiver *d, struct document_list *to)
{
    if (d->list != NULL)
        TAILQ_REMOVE(d->list, d, link);
    d->list = to;
    if (to != NULL)
        TAILQ_INSERT_TAIL(to, d, link);
}

static void uncount_locked(struct document_receiver *d, struct document_list *to)
{
    move_locked(d, to);
    d->budget->used_bytes -= d->counted;
    d->counted = 0;
}

static void release_buffer(struct document_receiver *d)
{
    lock(d->data);
    uncount_locked(d, NULL);
    unlock(d->data);
    free(d->buffer);
    d->buffer = NULL;
    d->bytes = d->capacity = 0;
}

static void release_receiver(struct s3_cleanup *cleanup)
{
    struct document_receiver *d = CONTAINER_OF(cleanup, struct document_receiver, cleanup);

    release_buffer(d);
    digests_release(&d->digests);
}

/* The request may last until the rest of its body has been dropped, so the buffer is released at once. */
static void reject(struct document_receiver *d)
{
    struct s3_request *r = d->request;

    release_buffer(d);
    s3_enter(r);
    s3_fail(r, S3_SLOW_DOWN);
    s3_leave(r);
}

void documents_reject_evicted(void *arg)
{
    struct s3_data *data = arg;

    for (;;) {
        lock(data);
        struct document_receiver *d = TAILQ_FIRST(&data->evicted);
        unlock(data);
        if (d == NULL)
            return;
        reject(d);
    }
}

/* Keeps the document from being evicted, or rejects it if that has happened. */
static bool unlist(struct document_receiver *d)
{
    lock(d->data);
    bool is_evicted = d->list == &d->data->evicted;
    move_locked(d, NULL);
    unlock(d->data);
    if (is_evicted)
        reject(d);
    return !is_evicted;
}

/* Raises what the document counts to `bytes`, or rejects it.  One that is alone always fits.  It is not listed meanwhile. */
static bool reserve(struct s3_request *r, struct document_receiver *d, size_t bytes)
{
    struct document_budget *budget = d->budget;
    size_t added = bytes - min_u64(bytes, UNCOUNTED_BYTES) - d->counted;
    size_t limit = r->gateway->options->request_bytes / (r->signer != NULL ? SIGNED_SHARE : ANONYMOUS_SHARE);

    if (added == 0)
        return true;
    lock(d->data);
    while (budget->used_bytes + added > limit && !TAILQ_EMPTY(&budget->incomplete)) {
        struct document_receiver *silent = TAILQ_FIRST(&budget->incomplete);

        uncount_locked(silent, &silent->data->evicted);
        if (silent->data != d->data)
            loop_signal_raise(&silent->data->has_evicted);
    }
    bool fits = budget->used_bytes + added <= limit || budget->used_bytes == d->counted;
    if (fits) {
        d->counted += added;
        budget->used_bytes += added;
    }
    unlock(d->data);
    documents_reject_evicted(d->data);
    if (!fits)
        reject(d);
    return fits;
}

static bool grow(struct s3_request *r, struct document_receiver *d, size_t needed)
{
    size_t capacity = max_u64(min_u64(2 * d->capacity, min_u64(r->content_length, S3_DOCUMENT_MAX)), needed);

    if (!reserve(r, d, capacity))
        return false;
    char *grown = realloc(d->buffer, capacity);
    if (grown == NULL) {
        reject(d);
        return false;
    }
    d->buffer = grown;
    d->capacity = capacity;
    return true;
}

static size_t tree_bytes(struct bytes document)
{
    const char *end = document.p + document.n;
    size_t tags = 0, tags_max = 2 * (size_t)XML_ELEMENTS_MAX;

    for (const char *at = document.p; tags < tags_max && (at = memchr(at, '<', (size_t)(end - at))) != NULL; at++)
        tags++;
    return document.n + tags * TAG_BYTES;
}

static size_t take_document(struct s3_request *r, struct bytes in)
{
    struct document_receiver *d = r->receiver;

    if (in.n > S3_DOCUMENT_MAX - d->bytes) {
        s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
        return 0;
    }
    if (in.n == 0)
        return 0;
    if (!unlist(d) || (d->bytes + in.n > d->capacity && !grow(r, d, d->bytes + in.n)))
        return 0;
    if (d->counted != 0) {
        lock(d->data);
        move_locked(d, &d->budget->incomplete);
        unlock(d->data);
    }
    memcpy(d->buffer + d->bytes, in.p, in.n);
    d->bytes += in.n;
    digests_update(&d->digests, in);
    return in.n;
}

static void end_document(struct s3_request *r)
{
    struct document_receiver *d = r->receiver;

    if (!unlist(d))
        return;
    r->document = bytes_of(d->buffer != NULL ? d->buffer : "", d->bytes);
    if (digests_verify(&d->digests, r) && reserve(r, d, d->capacity + tree_bytes(r->document)))
        d->next(r);
}

void s3_receive_document(struct s3_request *r, s3_step *next)
{
    static const struct s3_sink sink = {.take = take_document, .end = end_document};
    bool checksum_is_of_object = strcmp(r->operation->name, "CompleteMultipartUpload") == 0;

    if (r->content_length != S3_LENGTH_UNKNOWN && r->content_length > S3_DOCUMENT_MAX) {
        s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
        return;
    }
    struct document_receiver *d = s3_alloc(r, sizeof *d);
    if (d == NULL)
        return;
    d->cleanup.run = release_receiver;
    d->request = r;
    d->data = r->gateway->data;
    d->budget = &d->data->budgets->documents[r->signer != NULL];
    d->next = next;
    r->receiver = d;
    s3_add_cleanup(r, &d->cleanup);
    if (digests_expect(&d->digests, r, !checksum_is_of_object) &&
        digests_begin(&d->digests, r, false, S3__CHECKSUM_KIND__NO_CHECKSUM))
        s3_receive_body(r, &sink);
}
