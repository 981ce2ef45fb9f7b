/* Arrays are taken apart here, because they may be of any length.  Jansson parses their elements. */
#include "cli/files/id_list.h"

#include <errno.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/sys/stream.h"
#include "net/sys/text_file.h"
#include "net/text/ascii.h"

#define LINE_BYTES_MAX 256u
#define OBJECT_BYTES_MAX (64u << 10)
#define QUOTED_BYTES_MAX 40u
#define NOT_JSON "is not what `dfs upload` prints, or is truncated"

static int peek(struct id_list *l)
{
    if (l->at == l->end && !l->is_at_end) {
        ssize_t n = stream_read(l->fd, l->buffer, sizeof l->buffer);

        l->read_errno = n == -1 ? errno : 0;
        l->is_at_end = n <= 0;
        l->at = 0;
        l->end = n > 0 ? (size_t)n : 0;
    }
    return l->at < l->end ? l->buffer[l->at] : EOF;
}

/* Consumes the byte that peek() has returned. */
static char take(struct id_list *l)
{
    char c = (char)l->buffer[l->at++];

    l->line += c == '\r' || (c == '\n' && !l->after_cr);
    l->after_cr = c == '\r';
    return c;
}

static bool ends_line(int c)
{
    return c == '\n' || c == '\r' || c == EOF;
}

/* A list may be endless, so it is not read as a text file.  The last three are the bytes of a byte order mark. */
static bool is_space(int c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == 0xef || c == 0xbb || c == 0xbf;
}

static int reject(struct id_list *l, const char *why)
{
    (void)snprintf(l->why, sizeof l->why, "%s", why);
    return l->read_errno != 0 ? DFS_EIO : DFS_EPROTO;
}

static int reject_line(struct id_list *l, struct bytes line)
{
    char quoted[QUOTED_BYTES_MAX + 1] = "", why[sizeof l->why];

    if (memchr(line.p, '\0', line.n) != NULL)
        return reject(l, TEXT_IS_NOT_UTF8);
    for (size_t i = 0; i < line.n && i < QUOTED_BYTES_MAX; i++)
        quoted[i] = line.p[i] >= ' ' && line.p[i] <= '~' ? line.p[i] : '?';
    (void)snprintf(why, sizeof why, "is neither one file id, as `dfs ls -ids` prints it, nor JSON: '%s'", quoted);
    return reject(l, why);
}

static int read_line(struct id_list *l, struct id_list_item *out)
{
    char line[LINE_BYTES_MAX];
    size_t n = 0;

    while (n < sizeof line && !ends_line(peek(l)))
        line[n++] = take(l);
    struct bytes id = bytes_trim(bytes_of(line, n));
    if (id.n >= 2 && id.p[0] == '"' && id.p[id.n - 1] == '"')
        id = bytes_of(id.p + 1, id.n - 2);
    out->has_id = n < sizeof line && l->read_errno == 0 && fid_parse(id, &out->fid) == 0;
    return out->has_id ? 1 : reject_line(l, bytes_of(line, n));
}

/* Passes one byte at a time, so that jansson consumes nothing after the value. */
static size_t feed_json(void *out, size_t cap, void *arg)
{
    struct id_list *l = arg;

    if (cap == 0 || l->value_bytes++ == OBJECT_BYTES_MAX || peek(l) == EOF)
        return 0;
    *(char *)out = take(l);
    return 1;
}

static int read_json(struct id_list *l, struct id_list_item *out)
{
    l->value_bytes = 0;
    json_t *value =
        json_load_callback(feed_json, l, JSON_DISABLE_EOF_CHECK | JSON_DECODE_ANY | JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    const json_t *id = json_is_object(value) ? json_object_get(value, "fid") : value;

    out->has_id = json_is_string(id) && fid_parse_spelled(bytes_of(json_string_value(id), json_string_length(id)), &out->fid) == 0;
    if (json_is_object(value))
        out->object = value;
    else
        json_decref(value);
    return out->has_id || out->object != NULL ? 1 : reject(l, NOT_JSON);
}

/* Consumes c, the next byte, if it stands between items. */
static bool skip_separator(struct id_list *l, int c)
{
    if (c == '[' && l->in_array == ID_LIST_OUTSIDE)
        l->in_array = ID_LIST_FIRST;
    else if (c == ',' && l->in_array == ID_LIST_AFTER_VALUE)
        l->in_array = ID_LIST_AFTER_COMMA;
    else if (c == ']' && (l->in_array == ID_LIST_FIRST || l->in_array == ID_LIST_AFTER_VALUE))
        l->in_array = ID_LIST_OUTSIDE;
    else if (!is_space(c))
        return false;
    take(l);
    return true;
}

bool id_list_is_ready(struct id_list *l)
{
    while (l->at < l->end || l->is_at_end || stream_is_readable(l->fd, 0))
        if (!skip_separator(l, peek(l)))
            return true;
    return false;
}

int id_list_next(struct id_list *l, struct id_list_item *out)
{
    int c;

    *out = (struct id_list_item){0};
    do
        c = peek(l);
    while (skip_separator(l, c));
    if (l->in_array == ID_LIST_OUTSIDE) {
        if (c == EOF)
            return l->read_errno != 0 ? DFS_EIO : 0;
        return c == '{' ? read_json(l, out) : read_line(l, out);
    }
    if (l->in_array == ID_LIST_AFTER_VALUE || (c != '{' && c != '"'))
        return c == '\0' ? reject_line(l, BYTES_LIT("\0")) : reject(l, NOT_JSON);
    l->in_array = ID_LIST_AFTER_VALUE;
    return read_json(l, out);
}
