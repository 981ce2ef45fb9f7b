/* Parameters in a form body: see http_form.h. */
#include "net/http/http_form.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/multipart.h"
#include "net/text/ascii.h"

static bool is_multipart(struct bytes type)
{
    return bytes_has_iprefix(type, BYTES_LIT("multipart/form-data"));
}

static bool is_urlencoded(struct bytes type)
{
    return bytes_has_iprefix(type, BYTES_LIT("application/x-www-form-urlencoded"));
}

bool http_has_form(const struct http_head *h)
{
    struct bytes type;
    if (h->method != HTTP_POST && h->method != HTTP_PUT)
        return false;
    type = http_header_get(h, "Content-Type");
    return is_urlencoded(type) || is_multipart(type);
}

/* ---- multipart: written as the same fields would be urlencoded, so that one function reads both ---- */
struct fields {
    char *text; /* room for three times the body and two bytes a part */
    size_t n;
    bool skip; /* a file, or a part without a name */
};

static void put_escaped(struct fields *f, struct bytes in)
{
    char *w = f->text + f->n;
    for (size_t i = 0; i < in.n; i++) {
        char c = in.p[i];
        if (c > ' ' && c < 0x7f && c != '%' && c != '&' && c != '=' && c != '+')
            *w++ = c;
        else
            w = ascii_put_percent(w, c);
    }
    f->n = (size_t)(w - f->text);
}

static int on_part(void *arg, const struct multipart_part *part)
{
    struct fields *f = arg;
    f->skip = part->filename.p != NULL || part->name.n == 0;
    if (f->skip)
        return 0;
    f->text[f->n++] = '&';
    put_escaped(f, part->name);
    f->text[f->n++] = '=';
    return 0;
}

static int on_data(void *arg, struct bytes data, size_t *taken)
{
    struct fields *f = arg;
    if (!f->skip)
        put_escaped(f, data);
    *taken = data.n;
    return 0;
}

static const struct multipart_ops field_ops = {.part = on_part, .data = on_data, .every_part = true};

static int parse_multipart(struct http_params *p, struct bytes type, struct bytes body)
{
    struct fields f = {.text = malloc(3 * body.n + 2 * MULTIPART_PARTS_MAX)};
    char *boundary = malloc(type.n + 1);
    struct multipart *m = NULL;
    size_t n;
    int rc = f.text == NULL || boundary == NULL ? DFS_ENOMEM : 0;

    if (rc == 0 && !http_value_param(type, "boundary", boundary, &n))
        rc = DFS_EPROTO;
    if (rc == 0)
        rc = multipart_new(bytes_of(boundary, n), &field_ops, &f, &m);
    if (rc == 0)
        rc = multipart_feed(m, body, &n);
    if (rc == 0)
        rc = multipart_end(m);
    if (rc == 0)
        rc = http_params_parse(p, bytes_of(f.text, f.n));
    multipart_free(m);
    free(boundary);
    free(f.text);
    return rc;
}

int http_form_parse(struct http_params *p, const struct http_head *h, struct bytes body)
{
    struct bytes type = http_header_get(h, "Content-Type");
    int rc;

    if (body.n == 0 || !http_has_form(h))
        return http_params_parse(p, h->query);
    if (is_multipart(type)) {
        rc = http_params_parse(p, h->query);
        return rc != 0 ? rc : parse_multipart(p, type, body);
    }
    rc = http_params_parse(p, body);
    return rc != 0 ? rc : http_params_parse(p, h->query);
}
