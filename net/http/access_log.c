#include "net/http/access_log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define PATH_SHOWN      512u
#define ITEM_PATH_SHOWN (3 * ACCESS_ITEM_PATH_MAX + 4)
#define COOKIE_DIGITS 8u

static size_t end_of_hex(struct bytes path, size_t from)
{
    while (from < path.n && ascii_hex(path.p[from]) >= 0)
        from++;
    return from;
}

/* A client that escapes the "?" or writes "&" for it has its token in the path. */
static struct bytes before_token(struct bytes path)
{
    static const char *const starts[] = {"jwt=", "jwt%3"};

    for (size_t i = 0; i < ARRAY_LEN(starts) && path.n > 0; i++) {
        const char *at = memmem(path.p, path.n, starts[i], strlen(starts[i]));

        if (at != NULL)
            path.n = (size_t)(at - path.p) + strlen("jwt");
    }
    return path;
}

enum path_kind { PATH_AS_SENT, PATH_WITH_SECRETS, PATH_DECODED };

/* The path is not parsed, because a malformed file id still contains its cookie. */
static void format_path(struct bytes path, enum path_kind kind, char *out, size_t cap)
{
    bool has_secrets = kind == PATH_WITH_SECRETS;
    size_t n = 0, hex_from = 0, hex_end = 0;

    if (has_secrets)
        path = before_token(path);
    for (size_t i = 0; i < path.n && n + sizeof "%00" <= cap; i++) {
        unsigned char c = (unsigned char)path.p[i];

        if (i >= hex_end) {
            hex_from = i;
            hex_end = end_of_hex(path, i);
        }
        if (has_secrets && hex_end - hex_from > COOKIE_DIGITS && hex_end - i <= COOKIE_DIGITS)
            out[n++] = 'x';
        else if (c <= ' ' || c > '~' || c == '"' || c == '\\' || (kind == PATH_DECODED && c == '%'))
            n += (size_t)snprintf(out + n, cap - n, "%%%02X", c);
        else
            out[n++] = (char)c;
    }
    out[n] = '\0';
}

void http_logged_path(struct bytes path, char *out, size_t cap)
{
    format_path(path, PATH_WITH_SECRETS, out, cap);
}

/* The fields that differ between the line of a request and that of an item. */
struct summary {
    struct bytes method;
    const char *path; /* escaped */
    int status;
    uint64_t sent_bytes, received_bytes;
};

static void write_summary(struct http_req *r, struct summary s, const char *client, const char *user, const char *more)
{
    char line[ITEM_PATH_SHOWN + 2 * PATH_SHOWN], when[32];
    time_t now = (time_t)loop_wall_s(r->loop);
    struct bytes id = http_req_id(r);
    struct tm tm = {0};
    int n;

    gmtime_r(&now, &tm);
    strftime(when, sizeof when, "%d/%b/%Y:%T", &tm);
    n = snprintf(line, sizeof line, "%s - %s [%s +0000] \"%.*s %s HTTP/1.%d\" %d %" PRIu64 " %" PRIu64 " %.6f %.*s %s\n",
                 client, user, when, BYTES_SHOWN(s.method, 16), s.path, r->head.minor, s.status, s.sent_bytes, s.received_bytes,
                 (double)(clock_mono_ns() - r->start_ns) / 1e9, BYTES_SHOWN(id, 128), more);
    if (n > 0 && (size_t)n < sizeof line)
        log_access(line, (size_t)n);
}

static void write_line(struct http_req *r, bool has_secrets, const char *client, const char *user, const char *more)
{
    char path[PATH_SHOWN];

    format_path(r->head.path, has_secrets ? PATH_WITH_SECRETS : PATH_AS_SENT, path, sizeof path);
    write_summary(r, (struct summary){r->head.method_text, path, http_logged_status(r), r->sent_bytes, r->body_bytes}, client, user,
                  more);
}

void http_log_access_item(struct http_req *r, const struct access_item *item, const char *client, const char *user,
                          const char *more)
{
    char path[ITEM_PATH_SHOWN];

    format_path(item->path, PATH_DECODED, path, sizeof path);
    write_summary(r, (struct summary){.method = bytes_str(item->method), .path = path, .status = item->status}, client, user, more);
}

void http_log_access(struct http_req *r, const char *daemon)
{
    if (log_access_is_open())
        write_line(r, true, http_req_peer(r), "-", daemon);
}

void http_log_access_by(struct http_req *r, const char *client, const char *user, const char *more)
{
    if (log_access_is_open())
        write_line(r, false, client, user, more);
}
