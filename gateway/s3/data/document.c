/* Receives the document of a request.  The buffer grows with the bytes that arrive, not with those announced.
 *
 * The large documents of all requests share a budget.  A document counts until its request ends, because its tree and its response
 * are in proportion to it.  Anybody may send a batch delete, so anonymous requests have a budget of their own. */
#include <stdlib.h>

#include "gateway/s3/auth/payload.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/digests.h"
#include "needle/check.h"

#define UNCOUNTED_BYTES (16u << 10) /* of each document */
#define ANONYMOUS_BYTES_MAX (8u << 20)
#define SIGNED_BYTES_MAX (64u << 20)

struct document_receiver {
    struct s3_cleanup cleanup;
    struct digests digests;
    char *buffer;
    size_t bytes, capacity;
    size_t *total, counted; /* the gateway's count, and this document's share of it */
    s3_step *next;
};

static void release_receiver(struct s3_cleanup *cleanup)
{
    struct document_receiver *d = CONTAINER_OF(cleanup, struct document_receiver, cleanup);

    *d->total -= d->counted;
    free(d->buffer);
    digests_release(&d->digests);
}

static bool grow(struct s3_request *r, struct document_receiver *d, size_t needed)
{
    size_t capacity = max_u64(min_u64(2 * d->capacity, min_u64(r->content_length, S3_DOCUMENT_MAX)), needed);
    size_t counted = capacity - min_u64(capacity, UNCOUNTED_BYTES), total = *d->total - d->counted + counted;
    char *grown = total <= (r->signer != NULL ? SIGNED_BYTES_MAX : ANONYMOUS_BYTES_MAX) ? realloc(d->buffer, capacity) : NULL;

    if (grown == NULL)
        return s3_fail(r, S3_SLOW_DOWN);
    d->buffer = grown;
    d->capacity = capacity;
    d->counted = counted;
    *d->total = total;
    return true;
}

static size_t take_document(struct s3_request *r, struct bytes in)
{
    struct document_receiver *d = r->receiver;

    if (in.n > S3_DOCUMENT_MAX - d->bytes) {
        s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
        return 0;
    }
    if (in.n == 0 || (d->bytes + in.n > d->capacity && !grow(r, d, d->bytes + in.n)))
        return 0;
    memcpy(d->buffer + d->bytes, in.p, in.n);
    d->bytes += in.n;
    digests_update(&d->digests, in);
    return in.n;
}

static void end_document(struct s3_request *r)
{
    struct document_receiver *d = r->receiver;

    r->document = bytes_of(d->buffer != NULL ? d->buffer : "", d->bytes);
    if (digests_verify(&d->digests, r))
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
    d->total = &r->gateway->document_bytes[r->signer != NULL];
    d->next = next;
    r->receiver = d;
    s3_add_cleanup(r, &d->cleanup);
    if (digests_expect(&d->digests, r, !checksum_is_of_object) &&
        digests_begin(&d->digests, r, false, S3__CHECKSUM_KIND__NO_CHECKSUM))
        s3_receive_body(r, &sink);
}
