/* Serves the page, with the headers that separate it from the stored objects of the same origin (DESIGN.md). */
#include "gateway/s3/ui/ui.h"

#include "net/page/embed.h"
#include "net/text/text_buffer.h"

static const unsigned char ui_style[] = {
#embed "net/page/page.css" suffix(, )
#embed "gateway/s3/ui/ui.css" suffix(, 0)
};

static const unsigned char ui_body[] = {
#embed "gateway/s3/ui/body.html" suffix(, 0)
};

static const unsigned char ui_script[] = {
#embed "gateway/s3/ui/sha256.js" suffix(, )
#embed "gateway/s3/ui/client.js" suffix(, )
#embed "gateway/s3/ui/elements.js" suffix(, )
#embed "gateway/s3/ui/uploads.js" suffix(, )
#embed "gateway/s3/ui/admin.js" suffix(, )
#embed "gateway/s3/ui/history.js" suffix(, )
#embed "gateway/s3/ui/objects.js" suffix(, )
#embed "gateway/s3/ui/views.js" suffix(, 0)
};

/* The script and the style are allowed by their hashes, because 'self' would include every stored object. */
static void put_headers(struct http_req *req)
{
    http_reply_header(req, "Content-Type", BYTES_LIT("text/html; charset=utf-8"));
    http_reply_headerf(req, "Content-Security-Policy",
                       "default-src 'none'; script-src 'sha256-%s'; style-src 'sha256-%s'; img-src data:; connect-src 'self'; "
                       "form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
                       embedded_hash(ui_script).text, embedded_hash(ui_style).text);
    http_reply_header(req, "Cross-Origin-Opener-Policy", BYTES_LIT("same-origin"));
    http_reply_header(req, "X-Content-Type-Options", BYTES_LIT("nosniff"));
    http_reply_header(req, "Cache-Control", BYTES_LIT("no-store"));
}

static void send_page(struct http_req *req)
{
    struct text_buffer page = {0};

    text_printf(&page,
                "<!DOCTYPE html>\n<html lang='en'><head><meta charset='utf-8'><title>dfs S3</title>"
                "<meta name='viewport' content='width=device-width, initial-scale=1'><link rel='icon' href='data:,'>"
                "<style>%s</style></head>\n<body>%s<script type='module'>%s</script></body></html>\n",
                ui_style, ui_body, ui_script);
    if (page.failed) {
        http_reply_error(req, 503, "out of memory");
    } else {
        http_reply_begin(req, 200);
        put_headers(req);
        http_reply_bytes(req, bytes_of(page.data, page.len));
    }
    text_release(&page);
}

/* Without a signature, ListBuckets could only be denied. */
static bool is_visit_to_root(const struct http_head *head)
{
    if (!bytes_eq(head->raw_path, BYTES_LIT("/")) || head->query.n != 0 || http_header_get(head, "authorization").p != NULL)
        return false;
    struct bytes accepted = http_header_get(head, "accept");
    return accepted.n != 0 && memmem(accepted.p, accepted.n, "text/html", strlen("text/html")) != NULL;
}

bool s3_serve_ui(struct http_req *req)
{
    const struct http_head *head = &req->head;

    if (head->method != HTTP_GET && head->method != HTTP_HEAD)
        return false;
    if (bytes_eq(head->raw_path, BYTES_LIT(S3_UI_PATH))) {
        send_page(req);
        return true;
    }
    if (!bytes_eq(head->raw_path, BYTES_LIT("/-/ui")) && !is_visit_to_root(head))
        return false;
    http_reply_begin(req, 302);
    http_reply_header(req, "Location", BYTES_LIT(S3_UI_PATH));
    http_reply_bytes(req, BYTES_NONE);
    return true;
}
