/* Takes the metadata of a new object from its request, and puts that of a stored object into responses. */
#include "gateway/s3/api/metadata.h"

#include "gateway/s3/api/acl.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/locks.h"
#include "gateway/s3/api/tags.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/metadata_rules.h"
#include "needle/check.h"
#include "net/text/ascii.h"

/* ---- from a request ---- */

/* These are the classes that a client uses exactly like STANDARD.  The others promise an archive, a place or a latency. */
static bool take_storage_class(struct s3_request *r, S3__Object *object)
{
    struct bytes name = s3_header(r, "x-amz-storage-class");

    for (size_t i = 0; i < S3_STORAGE_CLASSES; i++) {
        if (bytes_eq(name, bytes_str(s3_class_name((S3__StorageClass)i)))) {
            object->storage_class = (S3__StorageClass)i;
            return true;
        }
    }
    return name.n == 0 || s3_failf(r, S3_INVALID_STORAGE_CLASS, "The storage classes are " S3_STORAGE_CLASS_NAMES ".");
}

S3__Object *s3_new_object(struct s3_request *r)
{
    S3__Object *object = s3_new_message(r, &s3__object__descriptor);

    if (object == NULL || !take_storage_class(r, object))
        return NULL;
    object->owner = s3_owner(r);
    object->collection_hash = s3_collection_hash(s3_collection_for(r->bucket, object->storage_class));
    if (!s3_reject_header(r, "x-amz-write-offset-bytes") || !s3_acl_of_new_object(r, object->owner, &object->acl) ||
        !s3_take_locks(r, object))
        return NULL;
    return object;
}

static S3__Pair *find_header(const S3__Object *object, struct bytes name)
{
    for (size_t i = 0; i < object->n_headers; i++)
        if (bytes_ieq(name, bytes_str(object->headers[i]->name)))
            return object->headers[i];
    return NULL;
}

/* Removes aws-chunked from a Content-Encoding, in place: it describes the request and not the object. */
static void remove_aws_chunked(char *value)
{
    struct bytes rest = bytes_str(value), coding;
    char *w = value;

    while (bytes_split(&rest, ',', &coding)) {
        if (bytes_ieq(bytes_trim(coding), BYTES_LIT("aws-chunked")))
            continue;
        if (w == value)
            coding = bytes_trim(coding);
        else
            *w++ = ',';
        memmove(w, coding.p, coding.n);
        w += coding.n;
    }
    *w = '\0';
}

/* No name comes twice: authentication has joined repeated headers, and rejected repeated parameters and fields. */
static bool add_header(struct s3_request *r, S3__Object *object, const struct http_header *h)
{
    char *value = s3_new_text(r, h->value);

    if (value == NULL)
        return false;
    if (bytes_ieq(h->name, BYTES_LIT("content-encoding"))) {
        remove_aws_chunked(value);
        if (value[0] == '\0')
            return true;
    }
    S3__Pair *pair = arena_message(&r->arena, &s3__pair__descriptor);
    if (pair == NULL || (pair->name = arena_lower(&r->arena, h->name)) == NULL)
        return s3_fail(r, S3_SLOW_DOWN);
    pair->value = value;
    object->headers[object->n_headers++] = pair;
    return true;
}

bool s3_take_headers(struct s3_request *r, S3__Object *object)
{
    struct s3_header_tally tally = {0};
    const struct http_header *h;
    const char *message;

    for (uint32_t at = 0; (h = s3_next_header(r, &at)) != NULL;)
        if (s3_header_is_stored(h->name, h->value))
            s3_header_tally_add(&tally, h->name, h->value);
    enum s3_error error = s3_header_tally_error(&tally, &message);
    if (error != S3_OK)
        return message[0] != '\0' ? s3_failf(r, error, "%s", message) : s3_fail(r, error);
    if (tally.count == 0)
        return true;
    if ((object->headers = s3_alloc(r, tally.count * sizeof(S3__Pair *))) == NULL)
        return false;
    for (uint32_t at = 0; (h = s3_next_header(r, &at)) != NULL;)
        if (s3_header_is_stored(h->name, h->value) && !add_header(r, object, h))
            return false;
    return true;
}

bool s3_copy_headers(struct s3_request *r, S3__Object *object, const S3__Object *source)
{
    const struct http_header redirect = {BYTES_LIT(S3_REDIRECT_HEADER), s3_header(r, S3_REDIRECT_HEADER)};

    if (redirect.value.n > S3_METADATA_MAX)
        return s3_fail(r, S3_METADATA_TOO_LARGE);
    if ((object->headers = s3_alloc(r, (source->n_headers + 1) * sizeof(S3__Pair *))) == NULL)
        return false;
    for (size_t i = 0; i < source->n_headers; i++)
        if (strcmp(source->headers[i]->name, S3_REDIRECT_HEADER) != 0)
            object->headers[object->n_headers++] = source->headers[i];
    return redirect.value.n == 0 || add_header(r, object, &redirect);
}

bool s3_take_tags(struct s3_request *r, S3__Object *object)
{
    struct bytes header = s3_header(r, "x-amz-tagging"), field = r->is_form ? s3_header(r, "tagging") : BYTES_NONE;

    if (header.n == 0 && field.n == 0)
        return true;
    return field.n != 0 ? s3_tags_of_document(r, field, S3_OBJECT_TAGS_MAX, &object->tags, &object->n_tags)
                        : s3_tags_of_header(r, header, &object->tags, &object->n_tags);
}

void s3_take_part(S3__Object *object, const S3__Part *part)
{
    object->size = part->size;
    object->md5 = part->md5;
    object->checksum = part->checksum;
}

bool s3_checksum_argument(struct s3_request *r, S3__ChecksumKind *kind)
{
    struct bytes name = s3_header(r, "x-amz-checksum-algorithm");

    *kind = checksum_named(name);
    return name.n == 0 || *kind != S3__CHECKSUM_KIND__NO_CHECKSUM ||
           s3_failf(r, S3_INVALID_REQUEST, "The checksum algorithm is not supported.");
}

/* ---- in a response ---- */

const char *s3_storage_class_name(const S3__Object *object)
{
    const char *name = s3_class_name(object->storage_class);

    return name != NULL ? name : s3_class_name(S3__STORAGE_CLASS__STANDARD);
}

static const char *override_of(const struct s3_request *r, const struct s3_content_header *h)
{
    const char *value = r->params.count != 0 && h->override != NULL ? s3_param(r, h->override) : NULL;
    return value != NULL && value[0] != '\0' ? value : NULL;
}

bool s3_check_overrides(struct s3_request *r)
{
    for (size_t i = 0; i < S3_CONTENT_HEADERS; i++) {
        const char *value = override_of(r, &s3_content_headers[i]);
        if (value != NULL && r->signer == NULL)
            return s3_failf(r, S3_INVALID_REQUEST, "An anonymous request cannot override the headers of its response.");
        if (value != NULL && !http_is_value(bytes_str(value)))
            return s3_failf(r, S3_INVALID_ARGUMENT, "%s has a control character.", s3_content_headers[i].override);
    }
    return true;
}

/* Whether no browser runs the scripts of such content.  Any "+xml" may have scripts, a browser takes the last type of a list, and
 * it guesses the type from the content if the header is malformed. */
static bool is_passive_type(const char *type)
{
    static const char *const prefixes[] = {
        "binary/octet-stream", "application/octet-stream", "application/json", "application/pdf", "text/plain", "image/", "audio/",
        "video/",
    };

    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        if (strncmp(type, prefixes[i], strlen(prefixes[i])) != 0)
            continue;
        const char *subtype = type + strcspn(type, "/") + 1;
        size_t n = strspn(subtype, "abcdefghijklmnopqrstuvwxyz0123456789.-");

        return n != 0 && n == strcspn(subtype, ";") && strchr(subtype, ',') == NULL;
    }
    return false;
}

/* A host that names no bucket also serves the web UI, so a stored page gets an origin of its own there (ui/DESIGN.md).  Passive
 * content is spared, because the viewers of some browsers do not work in a sandbox. */
static void put_sandbox(struct s3_request *r, const char *type)
{
    if (!r->is_host_style && !is_passive_type(type))
        http_reply_own_header(r->http, BYTES_LIT("Content-Security-Policy"),
                              BYTES_LIT("sandbox allow-scripts allow-forms allow-modals allow-downloads allow-popups "
                                        "allow-popups-to-escape-sandbox"));
}

void s3_put_stored_headers(struct s3_request *r, const S3__Object *object, bool is_not_modified)
{
    for (const struct s3_content_header *h = s3_content_headers; h < s3_content_headers + S3_CONTENT_HEADERS; h++) {
        const char *value = override_of(r, h);
        if (value == NULL) {
            const S3__Pair *pair = find_header(object, bytes_str(h->stored));
            value = pair != NULL ? pair->value : h->fallback;
        }
        if (value != NULL && (h->is_for_caches || !is_not_modified))
            http_reply_header(r->http, h->sent, bytes_str(value));
        if (value != NULL && strcmp(h->stored, "content-type") == 0)
            put_sandbox(r, value);
    }
    if (object->storage_class != S3__STORAGE_CLASS__STANDARD && !is_not_modified)
        http_reply_header(r->http, "x-amz-storage-class", bytes_str(s3_storage_class_name(object)));
    for (size_t i = 0; i < object->n_headers && !is_not_modified; i++)
        if (bytes_has_iprefix(bytes_str(object->headers[i]->name), S3_USER_PREFIX))
            http_reply_header(r->http, object->headers[i]->name, bytes_str(object->headers[i]->value));
}
