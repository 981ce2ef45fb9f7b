/* The text before and after the content of a form with one file. */
#include "net/client/object_form.h"

#include <stdio.h>

#include "net/sys/rand.h"
#include "net/text/ascii.h"

/* Escapes double quotes, backslashes and control bytes as browsers do. */
static void quote_name(const char *name, char *out, size_t cap)
{
    size_t n = 0;
    for (; *name != '\0' && n + 4 < cap; name++) {
        if (*name == '"' || *name == '\\') {
            out[n++] = '\\';
            out[n++] = *name;
        } else if (ascii_is_control(*name)) {
            n = (size_t)(ascii_put_percent(out + n, *name) - out);
        } else {
            out[n++] = *name;
        }
    }
    out[n] = '\0';
}

void object_form_init(struct object_form *f, const char *name, struct bytes mime)
{
    char boundary[RAND_TEXT_BYTES + 1], quoted[1024];

    rand_text(boundary);
    quote_name(name, quoted, sizeof quoted);
    snprintf(f->header_text, sizeof f->header_text, "Content-Type: multipart/form-data; boundary=%s\r\n", boundary);
    snprintf(f->head, sizeof f->head,
             "--%s\r\nContent-Disposition: form-data; name=\"file\"; filename=\"%s\"\r\nContent-Type: %.*s\r\n\r\n", boundary,
             quoted, BYTES_SHOWN(mime, 200));
    snprintf(f->tail, sizeof f->tail, "\r\n--%s--\r\n", boundary);
    f->headers = bytes_str(f->header_text);
    f->pieces[0] = bytes_str(f->head);
    f->pieces[2] = bytes_str(f->tail);
}

void object_form_set_gzip(struct object_form *f)
{
    size_t empty_line = f->pieces[0].n - 2;

    snprintf(f->head + empty_line, sizeof f->head - empty_line, "Content-Encoding: gzip\r\n\r\n");
    f->pieces[0] = bytes_str(f->head);
}

void object_form_attach(struct object_form *f, struct bytes content, struct object_request *req)
{
    f->pieces[1] = content;
    req->headers = f->headers;
    req->body = f->pieces;
    req->body_count = 3;
    req->form = true;
}
