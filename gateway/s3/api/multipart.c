/* The operations on one multipart upload. */
#include "gateway/s3/api/admission.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/copy.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/metadata.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/checksum.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/public_access.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define TYPE_HEADER "x-amz-checksum-type"

/* Initialises `upload` with the request's key and uploadId. */
static bool parse_upload(struct s3_request *r, S3__Upload *upload)
{
    s3__upload__init(upload);
    upload->key = r->key;
    return s3_id_parse(s3_param(r, "uploadId"), &upload->id) || s3_fail(r, S3_NO_SUCH_UPLOAD);
}

static void begin_document(struct s3_request *r, struct xml_writer *w, const char *root)
{
    xml_begin(w, root);
    xml_text(w, "Bucket", r->bucket_name);
    xml_key(w, r->key);
}

/* ---- CreateMultipartUpload ---- */

static bool take_checksum_kind(struct s3_request *r, S3__Object *object)
{
    struct bytes type = s3_header(r, TYPE_HEADER);
    S3__ChecksumKind kind;

    if (!s3_checksum_argument(r, &kind))
        return false;
    if (kind == S3__CHECKSUM_KIND__NO_CHECKSUM)
        return type.n == 0 || s3_failf(r, S3_INVALID_REQUEST, TYPE_HEADER " needs x-amz-checksum-algorithm.");
    S3__Checksum *c = object->checksum = s3_new_message(r, &s3__checksum__descriptor);
    if (c == NULL)
        return false;
    c->kind = kind;
    bool is_full = checksum_type(kind)->is_crc && bytes_ieq(type, BYTES_LIT("FULL_OBJECT"));
    c->composite = !is_full && kind != S3__CHECKSUM_KIND__CRC64NVME;
    return type.n == 0 || bytes_ieq(type, bytes_str(s3_checksum_type_name(c))) ||
           s3_failf(r, S3_INVALID_REQUEST, "This checksum type cannot be used with %s.", checksum_type(kind)->name);
}

static void on_created(struct s3_request *r, S3__Result *result)
{
    const S3__Object *object = result->object;
    char id[S3_ID_TEXT_BYTES + 1];
    struct xml_writer w;

    s3_begin(r, 200);
    s3_put_cipher_headers(r, object);
    if (s3_has_checksum(object->checksum)) {
        http_reply_header(r->http, "x-amz-checksum-algorithm", bytes_str(checksum_type(object->checksum->kind)->name));
        http_reply_header(r->http, TYPE_HEADER, bytes_str(s3_checksum_type_name(object->checksum)));
    }
    begin_document(r, &w, "InitiateMultipartUploadResult");
    xml_text(&w, "UploadId", s3_id_format(object->body, id));
    xml_send(r, &w);
}

void s3_create_upload(struct s3_request *r)
{
    S3__CreateUpload create = S3__CREATE_UPLOAD__INIT;
    S3__Object *object = create.object = s3_new_object(r);
    struct s3_body_key *key;

    create.key = r->key;
    if (object != NULL && s3_take_headers(r, object) && s3_take_tags(r, object) && s3_authorize_new_object(r, object) &&
        take_checksum_kind(r, object) && s3_new_body_key(r, object, &key))
        s3_call(r, r->bucket, S3_CALL(CREATE_UPLOAD, create_upload, &create), on_created);
}

/* ---- UploadPart and UploadPartCopy ---- */

struct part_upload {
    struct s3_copy_source source;
    bool is_copy;
    S3__PutPart call;
    uint32_t number;
    const S3__Object *upload;
    struct s3_body_key *key;
    uint64_t replaced_bytes;
};

static void put_part_headers(struct s3_request *r)
{
    const struct part_upload *u = r->state;

    s3_put_cipher_headers(r, u->upload);
    if (u->is_copy)
        s3_put_source_version(r, &u->source);
}

static void on_part_committed(struct s3_request *r, S3__Result *)
{
    const struct part_upload *u = r->state;
    const S3__Part *part = u->call.part;
    struct xml_writer w;

    s3_begin(r, 200);
    put_part_headers(r);
    if (!u->is_copy) {
        s3_put_etag(r, part->md5, 0);
        s3_put_checksum(r, part->checksum, 0, NULL);
        http_reply_bytes(r->http, BYTES_NONE);
        return;
    }
    xml_begin(&w, "CopyPartResult");
    xml_time(&w, "LastModified", clock_wall_s() * 1000);
    s3_write_etag(&w, part->md5, 0);
    s3_write_checksum(&w, part->checksum, 0, NULL);
    xml_send(r, &w);
}

static void commit_part(struct s3_request *r, S3__Part *part)
{
    struct part_upload *u = r->state;

    part->number = u->number;
    u->call.part = part;
    u->call.collection_hash = s3_collection_hash(s3_collection_for(r->bucket, u->upload->storage_class));
    s3_call(r, r->bucket, S3_CALL(PUT_PART, put_part, &u->call), on_part_committed);
}

static void store_part(struct s3_request *r)
{
    const struct part_upload *u = r->state;
    S3__ChecksumKind kind = u->upload->checksum != NULL ? u->upload->checksum->kind : S3__CHECKSUM_KIND__NO_CHECKSUM;
    const struct s3_storage how = {.storage_class = u->upload->storage_class, .checksum = kind, .key = u->key, .is_part = true};

    if (u->is_copy) {
        s3_keep_alive(r, put_part_headers);
        s3_copy_content(r, &u->source.extent, how, commit_part);
    } else {
        s3_store_content(r, how, commit_part);
    }
}

/* Unlike Range, this header must have both positions, and both inside the object. */
static bool select_source_range(struct s3_request *r, struct s3_extent *extent)
{
    struct bytes rest = s3_header(r, "x-amz-copy-source-range"), unit, first_text;
    uint64_t first, last;

    if (rest.n == 0)
        return true;
    if (!bytes_split(&rest, '=', &unit) || !bytes_eq(unit, BYTES_LIT("bytes")) || !bytes_split(&rest, '-', &first_text) ||
        !bytes_u64(first_text, &first) || !bytes_u64(rest, &last) || last < first)
        return s3_failf(r, S3_INVALID_ARGUMENT, "x-amz-copy-source-range must have the form bytes=FIRST-LAST.");
    if (last >= extent->length)
        return s3_fail(r, S3_INVALID_RANGE);
    extent->offset = first;
    extent->length = last - first + 1;
    return true;
}

static void on_source(struct s3_request *r)
{
    struct part_upload *u = r->state;

    if (select_source_range(r, &u->source.extent))
        s3_admit_part(r, u->source.extent.length, u->replaced_bytes, store_part);
}

static void on_upload(struct s3_request *r, S3__Result *result)
{
    struct part_upload *u = r->state;

    u->upload = result->object;
    if (result->n_parts != 0 && result->parts[0]->number == u->number)
        u->replaced_bytes = result->parts[0]->size;
    if (!s3_authorize(r, NULL, u->upload) || !s3_open_body_key(r, u->upload, false, &u->key))
        return;
    if (u->is_copy)
        s3_open_copy_source(r, on_source);
    else
        s3_admit_part(r, r->content_length, u->replaced_bytes, store_part);
}

static void start_part(struct s3_request *r, bool is_copy)
{
    struct part_upload *u = s3_new_state(r, sizeof *u);
    S3__Upload upload;

    if (u == NULL || !s3_part_number_argument(r, &u->number) || !parse_upload(r, &upload))
        return;
    u->is_copy = is_copy;
    s3__put_part__init(&u->call);
    u->call.key = r->key;
    u->call.upload = upload.id;
    upload.parts_after = u->number - 1;
    upload.parts_limit = r->bucket->quota_bytes != 0 || r->bucket->binding != NULL ? 1 : 0;
    s3_call(r, r->bucket, S3_CALL(GET_UPLOAD, get_upload, &upload), on_upload);
}

void s3_upload_part(struct s3_request *r)
{
    start_part(r, false);
}

void s3_upload_part_copy(struct s3_request *r)
{
    start_part(r, true);
}

/* ---- CompleteMultipartUpload ---- */

/* Sets *out, which must still be NULL.  `parts` is as for checksum_parse(). */
static bool parse_checksum(struct s3_request *r, S3__ChecksumKind kind, struct bytes text, uint32_t *parts, S3__Checksum **out)
{
    if (*out != NULL)
        return s3_failf(r, S3_INVALID_REQUEST, "An object or a part can have only one checksum.");
    S3__Checksum *c = *out = s3_new_message(r, &s3__checksum__descriptor);
    if (c == NULL || (c->value.data = s3_alloc(r, CHECKSUM_BYTES_MAX)) == NULL)
        return false;
    c->kind = kind;
    c->value.len = checksum_type(kind)->bytes;
    return checksum_parse(kind, text, c->value.data, parts) == 0 || s3_fail(r, parts != NULL ? S3_BAD_DIGEST : S3_INVALID_PART);
}

static bool parse_part(struct s3_request *r, const struct xml_node *node, S3__Part *part)
{
    const char *etag = xml_child_text(node, "ETag");
    uint64_t number;

    if (etag == NULL || !bytes_u64(bytes_trim(bytes_str(xml_child_text(node, "PartNumber"))), &number))
        return s3_failf(r, S3_MALFORMED_XML, "Every part needs a PartNumber and an ETag.");
    if (number < 1 || number > S3_PARTS_MAX)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The part number must be an integer from 1 to %u.", S3_PARTS_MAX);
    part->number = (uint32_t)number;
    part->md5.len = MD5_BYTES;
    if ((part->md5.data = s3_alloc(r, MD5_BYTES)) == NULL)
        return false;
    if (!s3_etag_parse(bytes_str(etag), part->md5.data))
        return s3_fail(r, S3_INVALID_PART);
    for (S3__ChecksumKind kind = 1; kind < CHECKSUM_KINDS; kind++) {
        struct bytes text = bytes_str(xml_child_text(node, checksum_type(kind)->element));
        if (text.n != 0 && !parse_checksum(r, kind, text, NULL, &part->checksum))
            return false;
    }
    return true;
}

static bool parse_parts(struct s3_request *r, S3__CompleteUpload *c)
{
    const struct xml_node *root = xml_document(r, "CompleteMultipartUpload");

    if (root == NULL)
        return false;
    size_t count = xml_count(root, "Part");
    if (count == 0 || count > S3_PARTS_MAX)
        return s3_failf(r, S3_MALFORMED_XML, "The request must name 1 to %u parts.", S3_PARTS_MAX);
    if ((c->parts = s3_alloc(r, count * sizeof(S3__Part *))) == NULL)
        return false;
    const S3__Part *last = NULL;
    for (const struct xml_node *node = xml_child(root, "Part"); node != NULL; node = xml_next(node)) {
        S3__Part *part = s3_new_message(r, &s3__part__descriptor);
        if (part == NULL || !parse_part(r, node, part))
            return false;
        /* A client that has replaced a part may list both of its ETags, as Ceph allows.  The later one counts. */
        if (last != NULL && part->number == last->number && memcmp(part->md5.data, last->md5.data, MD5_BYTES) != 0)
            c->n_parts--;
        else if (last != NULL && part->number <= last->number)
            return s3_fail(r, S3_INVALID_PART_ORDER);
        last = c->parts[c->n_parts++] = part;
    }
    return true;
}

/* The size and the checksum that the client expects of the whole object. */
static bool parse_expectations(struct s3_request *r, S3__CompleteUpload *c)
{
    struct bytes size = s3_header(r, "x-amz-mp-object-size");
    uint32_t parts = 0;

    c->has_size = size.n != 0;
    if (c->has_size && !bytes_u64(size, &c->size))
        return s3_failf(r, S3_INVALID_REQUEST, "x-amz-mp-object-size must be a number of bytes.");
    for (S3__ChecksumKind kind = 1; kind < CHECKSUM_KINDS; kind++) {
        struct bytes text = s3_header(r, checksum_type(kind)->header);
        if (text.n != 0 && !parse_checksum(r, kind, text, &parts, &c->checksum))
            return false;
    }
    if (c->checksum != NULL)
        c->checksum->composite = parts != 0;
    return parts == 0 || parts == c->n_parts || s3_fail(r, S3_BAD_DIGEST);
}

static void on_completed(struct s3_request *r, S3__Result *result)
{
    const S3__Object *object = result->object;
    const char *url = s3_object_url(r);
    struct xml_writer w;

    if (url == NULL)
        return;
    s3_begin(r, 200);
    s3_put_written_headers(r, object);
    begin_document(r, &w, "CompleteMultipartUploadResult");
    xml_text(&w, "Location", url);
    s3_write_etag(&w, object->md5, object->parts);
    s3_write_checksum(&w, object->checksum, object->parts, object->checksum);
    xml_send(r, &w);
}

/* As in AWS, the customer's key is needed only if the upload has a checksum algorithm.  A key that is sent must be right. */
static bool checks_customer_key(const struct s3_request *r, const S3__Object *upload)
{
    return s3_header(r, "x-amz-server-side-encryption-customer-key").p != NULL ||
           (upload->cipher != NULL && upload->cipher->is_customers && s3_has_checksum(upload->checksum));
}

static bool headers_match_upload(struct s3_request *r, const S3__Object *upload)
{
    struct bytes type = s3_header(r, TYPE_HEADER);
    struct s3_body_key *key;

    if (type.n != 0 && !bytes_ieq(type, bytes_str(s3_checksum_type_name(upload->checksum))))
        return s3_failf(r, S3_INVALID_REQUEST, "The upload was created with another checksum type.");
    return !checks_customer_key(r, upload) || s3_open_body_key(r, upload, false, &key);
}

/* A file is completed in many steps, which may take longer than a client waits for a byte. */
static void complete(struct s3_request *r)
{
    if (r->bucket->binding != NULL)
        s3_keep_alive(r, NULL);
    s3_call(r, r->bucket, S3_CALL(COMPLETE_UPLOAD, complete_upload, r->state), on_completed);
}

/* The upload is gone if this request repeats one that has completed it. */
static void check_upload(struct s3_request *r, S3__Result *result)
{
    if (result->error != S3_OK && result->error != S3_NO_SUCH_UPLOAD)
        s3_fail_with(r, result);
    else if (result->error == S3_NO_SUCH_UPLOAD ||
             (s3_authorize(r, NULL, result->object) && headers_match_upload(r, result->object)))
        complete(r);
}

void s3_complete_upload(struct s3_request *r)
{
    S3__CompleteUpload *c = r->state = s3_new_message(r, &s3__complete_upload__descriptor);
    S3__Upload upload;

    if (c == NULL || !parse_upload(r, &upload) || !parse_parts(r, c) || !parse_expectations(r, c) ||
        !s3_write_conditions(r, &c->conditions))
        return;
    c->key = r->key;
    c->upload = upload.id;
    s3_try_call(r, r->bucket, S3_CALL(GET_UPLOAD, get_upload, &upload), check_upload);
}

/* ---- AbortMultipartUpload and ListParts ---- */

static void on_aborted(struct s3_request *r, S3__Result *)
{
    s3_respond(r, 204);
}

void s3_abort_upload(struct s3_request *r)
{
    S3__Upload upload;

    if (s3_reject_header(r, "x-amz-if-match-initiated-time") && parse_upload(r, &upload))
        s3_call(r, r->bucket, S3_CALL(ABORT_UPLOAD, abort_upload, &upload), on_aborted);
}

static void send_parts(struct s3_request *r, S3__Result *result)
{
    const S3__Upload *upload = r->state;
    struct xml_writer w;

    s3_begin(r, 200);
    begin_document(r, &w, "ListPartsResult");
    xml_text(&w, "UploadId", s3_param(r, "uploadId"));
    xml_owner(&w, "Initiator", result->object->owner);
    xml_owner(&w, "Owner", s3_object_owner(r->bucket, result->object));
    xml_text(&w, "StorageClass", s3_storage_class_name(result->object));
    s3_write_checksum_kind(&w, result->object->checksum);
    xml_number(&w, "PartNumberMarker", upload->parts_after);
    xml_number(&w, "NextPartNumberMarker", result->n_parts != 0 ? result->parts[result->n_parts - 1]->number : 0);
    xml_number(&w, "MaxParts", upload->parts_limit);
    xml_bool(&w, "IsTruncated", result->is_truncated);
    for (size_t i = 0; i < result->n_parts; i++) {
        const S3__Part *part = result->parts[i];
        xml_open(&w, "Part");
        xml_number(&w, "PartNumber", part->number);
        xml_time(&w, "LastModified", part->time_s * 1000);
        s3_write_etag(&w, part->md5, 0);
        xml_number(&w, "Size", part->size);
        s3_write_checksum(&w, part->checksum, 0, NULL);
        xml_close(&w, "Part");
    }
    xml_send(r, &w);
}

void s3_list_parts(struct s3_request *r)
{
    S3__Upload *upload = s3_new_state(r, sizeof *upload);

    if (upload != NULL && parse_upload(r, upload) &&
        s3_page_argument(r, "max-parts", bytes_str(s3_param(r, "max-parts")), &upload->parts_limit) &&
        s3_number_argument(r, "part-number-marker", bytes_str(s3_param(r, "part-number-marker")), &upload->parts_after))
        s3_call(r, r->bucket, S3_CALL(GET_UPLOAD, get_upload, upload), send_parts);
}
