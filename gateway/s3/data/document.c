/* Receives the document of a request into its arena.  The buffer grows with the bytes that arrive, not with those announced. */
#include "gateway/s3/auth/payload.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/data/digests.h"
#include "needle/check.h"

struct document_receiver {
    struct s3_cleanup cleanup;
    struct digests digests;
    char *buffer;
    size_t bytes, capacity;
    s3_step *next;
};

static void release_receiver(struct s3_cleanup *cleanup)
{
    digests_release(&CONTAINER_OF(cleanup, struct document_receiver, cleanup)->digests);
}

static size_t take_document(struct s3_request *r, struct bytes in)
{
    struct document_receiver *d = r->receiver;

    if (in.n > S3_DOCUMENT_MAX - d->bytes) {
        s3_fail(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED);
        return 0;
    }
    if (d->bytes + in.n >= d->capacity) {
        size_t capacity = min_u64(max_u64(2 * d->capacity, d->bytes + in.n), S3_DOCUMENT_MAX) + 1;
        char *grown = s3_alloc(r, capacity);

        if (grown == NULL)
            return 0;
        d->buffer = d->bytes != 0 ? memcpy(grown, d->buffer, d->bytes) : grown;
        d->capacity = capacity;
    }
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
    d->next = next;
    r->receiver = d;
    s3_add_cleanup(r, &d->cleanup);
    if (digests_expect(&d->digests, r, !checksum_is_of_object) &&
        digests_begin(&d->digests, r, false, S3__CHECKSUM_KIND__NO_CHECKSUM))
        s3_receive_body(r, &sink);
}
