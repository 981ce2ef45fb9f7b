/* PutObject, and the upload of a form. */
#include "gateway/s3/api/admission.h"
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/fields.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/metadata.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/percent_encoding.h"
#include "gateway/s3/data/data.h"

struct put {
    S3__PutObject call;
    struct s3_body_key *key;
};

static void begin_response(struct s3_request *r, int status, const S3__Object *object)
{
    s3_begin(r, status);
    s3_put_etag(r, object->md5, 0);
    s3_put_checksum(r, object->checksum, 0, object->checksum);
    s3_put_written_headers(r, object);
}

/* Where a form wants its browser to go afterwards.  As in AWS, a value that is no URL counts as none. */
static struct bytes redirect_of(const struct s3_request *r)
{
    struct bytes url = s3_header(r, "success_action_redirect");

    return url.n != 0 && http_is_value(url) && memmem(url.p, url.n, "://", 3) != NULL ? url : BYTES_NONE;
}

static void redirect_form(struct s3_request *r, const S3__Object *object, struct bytes url)
{
    struct text_buffer t = {0};
    char etag[ETAG_TEXT_MAX];

    text_append(&t, url);
    text_printf(&t, "%cbucket=%s&key=", memchr(url.p, '?', url.n) != NULL ? '&' : '?', r->bucket_name);
    s3_append_encoded(&t, r->key, "");
    text_append(&t, BYTES_LIT("&etag="));
    s3_append_encoded(&t, s3_etag_format(object->md5, 0, etag).p, "");
    begin_response(r, t.failed ? 204 : 303, object);
    if (!t.failed)
        http_reply_header(r->http, "Location", bytes_of(t.data, t.len));
    http_reply_bytes(r->http, BYTES_NONE);
    text_release(&t);
}

static void respond_to_form(struct s3_request *r, const S3__Object *object)
{
    struct bytes wanted = s3_header(r, "success_action_status");
    int status = bytes_eq(wanted, BYTES_LIT("200")) ? 200 : bytes_eq(wanted, BYTES_LIT("201")) ? 201 : 204;
    const char *url = s3_object_url(r);

    if (url == NULL)
        return;
    begin_response(r, status, object);
    http_reply_header(r->http, "Location", bytes_str(url));
    if (status != 201) {
        http_reply_bytes(r->http, BYTES_NONE);
        return;
    }
    struct xml_writer w = {.root = "PostResponse"}; /* AWS gives this document no namespace */
    text_append(&w.text, BYTES_LIT(XML_DECLARATION "<PostResponse>"));
    xml_text(&w, "Location", url);
    xml_text(&w, "Bucket", r->bucket_name);
    xml_key(&w, r->key);
    s3_write_etag(&w, object->md5, 0);
    xml_send(r, &w);
}

static void on_committed(struct s3_request *r, S3__Result *result)
{
    struct bytes redirect = r->is_form ? redirect_of(r) : BYTES_NONE;

    if (redirect.n != 0) {
        redirect_form(r, result->object, redirect);
    } else if (r->is_form) {
        respond_to_form(r, result->object);
    } else {
        begin_response(r, 200, result->object);
        http_reply_bytes(r->http, BYTES_NONE);
    }
}

static void commit(struct s3_request *r, S3__Part *part)
{
    struct put *p = r->state;

    p->call.part = part;
    s3_take_part(p->call.object, part);
    s3_call(r, r->bucket, S3_CALL(PUT_OBJECT, put_object, &p->call), on_committed);
}

static void store_content(struct s3_request *r)
{
    const struct put *p = r->state;
    struct s3_storage how = {.storage_class = p->call.object->storage_class, .key = p->key};

    if (s3_checksum_argument(r, &how.checksum))
        s3_store_content(r, how, commit);
}

void s3_put_object(struct s3_request *r)
{
    struct put *p = s3_new_state(r, sizeof *p);

    if (p == NULL)
        return;
    s3__put_object__init(&p->call);
    p->call.key = r->key;
    S3__Object *object = p->call.object = s3_new_object(r);
    if (object != NULL && s3_take_headers(r, object) && s3_take_tags(r, object) && s3_authorize_new_object(r, object) &&
        s3_write_conditions(r, &p->call.conditions) && s3_new_body_key(r, object, &p->key))
        s3_admit_object(r, r->content_length, p->call.conditions, store_content);
}
