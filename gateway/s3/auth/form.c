#include "gateway/s3/auth/form.h"

#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/http/multipart.h"
#include "net/text/ascii.h"

#define FILENAME_VARIABLE BYTES_LIT("${filename}")
#define FIELDS_TOO_LARGE REJECTED(S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED, NULL)
#define NEEDS_ONE_FILE REJECTED(S3_INVALID_ARGUMENT, "The form must have exactly one field named \"file\".")

struct bytes form_field(const struct form *f, struct bytes name)
{
    for (uint32_t i = 0; i < f->field_count; i++)
        if (bytes_ieq(f->fields[i].name, name))
            return f->fields[i].value;
    return BYTES_NONE;
}

/* Ends a callback of the multipart parser with an error. */
static int stop(struct form *f, struct verdict v)
{
    f->verdict = v;
    return DFS_ECANCELLED;
}

/* Moves the collected value into a field. */
static int store_value(struct form *f, struct http_header *field)
{
    struct bytes value = bytes_of(f->value.len > 0 ? f->value.data : "", f->value.len);
    if (memchr(value.p, '\0', value.n) != NULL)
        return stop(f, REJECTED(S3_INVALID_ARGUMENT, "A field of the form contains a NUL byte."));
    if (f->value.failed != 0 || (value.p = arena_text(f->arena, value)) == NULL)
        return DFS_ENOMEM;
    field->value = value;
    f->value.len = 0;
    return 0;
}

static int begin_field(struct form *f, struct bytes name)
{
    if (f->field_count == FORM_FIELDS_MAX)
        return stop(f, FIELDS_TOO_LARGE);
    if (name.n == 0)
        return stop(f, REJECTED(S3_MALFORMED_POST_REQUEST, "A field of the form has no name."));
    /* Otherwise the policy could be checked against one of the values, and the other be used. */
    if (form_field(f, name).p != NULL)
        return stop(f, REJECTED(S3_INVALID_ARGUMENT, "A field of the form is given twice."));
    const char *lower = arena_lower(f->arena, name);
    if (lower == NULL)
        return DFS_ENOMEM;
    f->fields[f->field_count++] = (struct http_header){bytes_of(lower, name.n), BYTES_LIT("")};
    return 0;
}

static int replace_filename(struct form *f, struct bytes filename)
{
    size_t total = 0;
    for (uint32_t i = 0; i < f->field_count; i++) {
        struct bytes rest = f->fields[i].value;
        const char *at;
        total += rest.n;
        while ((at = memmem(rest.p, rest.n, FILENAME_VARIABLE.p, FILENAME_VARIABLE.n)) != NULL) {
            size_t before = (size_t)(at - rest.p);
            if ((total += filename.n) > FORM_FIELD_BYTES_MAX)
                return stop(f, FIELDS_TOO_LARGE);
            text_append(&f->value, bytes_of(rest.p, before));
            text_append(&f->value, filename);
            rest = bytes_of(at + FILENAME_VARIABLE.n, rest.n - before - FILENAME_VARIABLE.n);
        }
        if (rest.p == f->fields[i].value.p)
            continue;
        text_append(&f->value, rest);
        int rc = store_value(f, &f->fields[i]);
        if (rc != 0)
            return rc;
    }
    return 0;
}

static int on_part(void *arg, const struct multipart_part *part)
{
    struct form *f = arg;
    bool is_file = bytes_ieq(part->name, BYTES_LIT("file"));
    int rc;
    if (f->state != FORM_IN_FIELDS) {
        f->state = FORM_AFTER_FILE;
        return is_file ? stop(f, NEEDS_ONE_FILE) : 0;
    }
    if (f->field_count > 0 && (rc = store_value(f, &f->fields[f->field_count - 1])) != 0)
        return rc;
    if (!is_file)
        return begin_field(f, part->name);
    if ((rc = replace_filename(f, part->filename)) != 0)
        return rc;
    text_release(&f->value);
    f->state = FORM_IN_FILE;
    f->has_file = true;
    return DFS_EAGAIN;
}

static int on_data(void *arg, struct bytes data, size_t *taken)
{
    struct form *f = arg;
    if (f->state == FORM_IN_FIELDS)
        text_append(&f->value, data);
    if (f->state != FORM_IN_FILE)
        return 0;
    if (data.n > f->file_max - f->file_bytes)
        return stop(f, REJECTED(S3_ENTITY_TOO_LARGE, "The file is larger than the policy's content-length-range allows."));
    *taken = f->take(f->arg, data);
    f->file_bytes += *taken;
    return *taken < data.n ? DFS_EAGAIN : 0;
}

static struct verdict verdict_of(const struct form *f, int rc)
{
    if (rc == 0 || rc == DFS_EAGAIN)
        return ACCEPTED;
    return rc == DFS_ECANCELLED ? f->verdict : rc == DFS_ENOMEM ? OUT_OF_MEMORY : REJECTED(S3_MALFORMED_POST_REQUEST, NULL);
}

struct verdict form_init(struct form *f, struct arena *a, struct bytes content_type, take_fn *take, void *arg)
{
    static const struct multipart_ops ops = {.part = on_part, .data = on_data, .every_part = true};
    char *boundary = arena_alloc(a, content_type.n + 1);
    size_t n;
    *f = (struct form){.file_max = UINT64_MAX, .arena = a, .take = take, .arg = arg};
    if (boundary == NULL)
        return OUT_OF_MEMORY;
    if (!http_value_param(content_type, "boundary", boundary, &n))
        return REJECTED(S3_MALFORMED_POST_REQUEST, "The Content-Type has no boundary.");
    return verdict_of(f, multipart_new(bytes_of(boundary, n), &ops, f, &f->parser));
}

void form_release(struct form *f)
{
    multipart_free(f->parser);
    f->parser = NULL;
    text_release(&f->value);
}

struct verdict form_feed(struct form *f, struct bytes in, size_t *used, bool *stopped)
{
    size_t allowed = f->has_file ? in.n : min_u64(in.n, FORM_FIELD_BYTES_MAX - f->field_bytes);
    int rc = multipart_feed(f->parser, bytes_of(in.p, allowed), used);
    *stopped = rc == DFS_EAGAIN;
    if (!f->has_file)
        f->field_bytes += *used;
    return rc == 0 && allowed < in.n ? FIELDS_TOO_LARGE : verdict_of(f, rc);
}

struct verdict form_end(struct form *f)
{
    int rc = multipart_end(f->parser);
    if (rc != 0)
        return verdict_of(f, rc);
    if (!f->has_file)
        return NEEDS_ONE_FILE;
    if (f->file_bytes < f->file_min)
        return REJECTED(S3_ENTITY_TOO_SMALL, "The file is smaller than the policy's content-length-range allows.");
    return ACCEPTED;
}
