/* Writes the elements of xml.h.  A list has thousands of them, so nothing here calls printf. */
#include <stdlib.h>
#include <time.h>

#include "gateway/s3/base/xml.h"
#include "needle/err.h"
#include "needle/utf8.h"
#include "net/http/http_util.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"

#define LAST_SECOND UINT64_C(253402300799) /* of the year 9999 */
#define PLAIN_STEP_BYTES 16u
#define REPLACEMENT_CHARACTER "\xef\xbf\xbd"

static void begin(struct xml_writer *w, const char *root, struct bytes after_name)
{
    *w = (struct xml_writer){.root = root};
    xml_raw(w, BYTES_LIT(XML_DECLARATION "<"));
    xml_raw(w, bytes_str(root));
    xml_raw(w, after_name);
}

void xml_begin(struct xml_writer *w, const char *root)
{
    begin(w, root, BYTES_LIT(" xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"));
}

void xml_begin_sts(struct xml_writer *w, const char *root)
{
    begin(w, root, BYTES_LIT(" xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">"));
}

void xml_reserve(struct xml_writer *w, size_t bytes)
{
    struct text_buffer *t = &w->text;
    char *data = !t->failed && t->cap - t->len < bytes ? realloc(t->data, t->len + bytes) : NULL;

    if (data == NULL)
        return;
    t->data = data;
    t->cap = t->len + bytes;
}

void xml_open(struct xml_writer *w, const char *name)
{
    xml_raw(w, BYTES_LIT("<"));
    xml_raw(w, bytes_str(name));
    xml_raw(w, BYTES_LIT(">"));
}

void xml_close(struct xml_writer *w, const char *name)
{
    xml_raw(w, BYTES_LIT("</"));
    xml_raw(w, bytes_str(name));
    xml_raw(w, BYTES_LIT(">"));
}

/* Whether XML 1.0 excludes the valid character at p, even as a reference. */
static bool is_forbidden(const unsigned char *p, size_t length)
{
    uint32_t c = utf8_decode(p, length);

    return c < ' ' ? c != '\t' && c != '\n' && c != '\r' : c == 0xfffe || c == 0xffff;
}

static bool needs_escape(unsigned char c)
{
    return c < ' ' || c == '<' || c == '>' || c == '&';
}

static void put_escaped(struct xml_writer *w, unsigned char c)
{
    const char reference[] = {'&', '#', 'x', "0123456789ABCDEF"[c >> 4], "0123456789ABCDEF"[c & 15], ';'};

    xml_raw(w, c == '<'   ? BYTES_LIT("&lt;")
               : c == '>' ? BYTES_LIT("&gt;")
               : c == '&' ? BYTES_LIT("&amp;")
                          : bytes_of(reference, sizeof reference));
}

/* Whether all of so many bytes are ASCII that needs no escape.  The compiler tests them at once. */
static bool is_plain(const unsigned char p[static PLAIN_STEP_BYTES])
{
    unsigned char special = 0;

    for (unsigned i = 0; i < PLAIN_STEP_BYTES; i++)
        special |= (p[i] < ' ') | (p[i] >= 0x80) | (p[i] == '<') | (p[i] == '>') | (p[i] == '&');
    return special == 0;
}

static void put_text(struct xml_writer *w, struct bytes text, bool keeps_forbidden)
{
    const unsigned char *p = (const unsigned char *)text.p;
    size_t start = 0, i = 0;

    while (text.n - i >= PLAIN_STEP_BYTES && is_plain(p + i))
        i += PLAIN_STEP_BYTES;
    while (i < text.n) {
        size_t n = utf8_length(p + i, text.n - i);
        bool is_replaced = n == 0 || (!keeps_forbidden && is_forbidden(p + i, n));

        if (!is_replaced && !needs_escape(p[i])) {
            i += n;
            continue;
        }
        xml_raw(w, bytes_of(p + start, i - start));
        if (is_replaced)
            xml_raw(w, BYTES_LIT(REPLACEMENT_CHARACTER));
        else
            put_escaped(w, p[i]);
        i += max_u64(n, 1);
        start = i;
    }
    if (start < text.n)
        xml_raw(w, bytes_of(p + start, text.n - start));
}

void xml_content(struct xml_writer *w, struct bytes text)
{
    put_text(w, text, false);
}

void xml_key_content(struct xml_writer *w, const char *key)
{
    put_text(w, bytes_str(key), true);
}

void xml_key(struct xml_writer *w, const char *key)
{
    xml_open(w, "Key");
    xml_key_content(w, key);
    xml_close(w, "Key");
}

void xml_bytes(struct xml_writer *w, const char *name, struct bytes text)
{
    xml_open(w, name);
    xml_content(w, text);
    xml_close(w, name);
}

void xml_text(struct xml_writer *w, const char *name, const char *text)
{
    xml_bytes(w, name, bytes_str(text));
}

static void put_plain(struct xml_writer *w, const char *name, struct bytes text)
{
    xml_open(w, name);
    xml_raw(w, text);
    xml_close(w, name);
}

void xml_number(struct xml_writer *w, const char *name, uint64_t value)
{
    char digits[NUMBER_TEXT_MAX];

    put_plain(w, name, bytes_of(digits, number_text_u64(value, digits)));
}

void xml_bool(struct xml_writer *w, const char *name, bool value)
{
    put_plain(w, name, value ? BYTES_LIT("true") : BYTES_LIT("false"));
}

void xml_time(struct xml_writer *w, const char *name, uint64_t unix_ms)
{
    char text[ISO_TIME_BYTES + 1];

    iso_time_format(unix_ms, text);
    put_plain(w, name, bytes_of(text, ISO_TIME_BYTES));
}

void xml_owner(struct xml_writer *w, const char *name, const char *owner)
{
    xml_open(w, name);
    xml_text(w, "ID", owner);
    xml_text(w, "DisplayName", owner);
    xml_close(w, name);
}

/* ---- times ---- */

static void put_digits(char *out, unsigned count, unsigned value)
{
#pragma GCC unroll 4
    while (count-- > 0) {
        out[count] = (char)('0' + value % 10);
        value /= 10;
    }
}

void iso_time_format(uint64_t unix_ms, char out[ISO_TIME_BYTES + 1])
{
    uint64_t seconds = min_u64(unix_ms / 1000, LAST_SECOND);
    unsigned year, month, day, in_day = (unsigned)(seconds % 86400);

    civil_from_days(seconds / 86400, &year, &month, &day);
    memcpy(out, "0000-00-00T00:00:00.000Z", ISO_TIME_BYTES + 1);
    put_digits(out, 4, year);
    put_digits(out + 5, 2, month);
    put_digits(out + 8, 2, day);
    put_digits(out + 11, 2, in_day / 3600);
    put_digits(out + 14, 2, in_day / 60 % 60);
    put_digits(out + 17, 2, in_day % 60);
    put_digits(out + 20, 3, (unsigned)(unix_ms % 1000));
}

/* Takes one character off the front if it is `c`. */
static bool take_char(struct bytes *text, char c)
{
    if (text->n == 0 || text->p[0] != c)
        return false;
    *text = bytes_of(text->p + 1, text->n - 1);
    return true;
}

static bool take_number(struct bytes *text, size_t digits, int max, int *out)
{
    uint64_t value;

    if (text->n < digits || !bytes_u64(bytes_of(text->p, digits), &value) || value > (uint64_t)max)
        return false;
    *text = bytes_of(text->p + digits, text->n - digits);
    *out = (int)value;
    return true;
}

static bool take_zone(struct bytes *text, int *offset_s)
{
    int sign = take_char(text, '+') ? 1 : take_char(text, '-') ? -1 : 0, hours = 0, minutes = 0;

    if (sign == 0 ? !take_char(text, 'Z')
                  : !take_number(text, 2, 23, &hours) || !take_char(text, ':') || !take_number(text, 2, 59, &minutes))
        return false;
    *offset_s = sign * (hours * 60 + minutes) * 60;
    return true;
}

int iso_time_parse(struct bytes text, uint64_t *unix_ms)
{
    struct tm t = {0};
    int month, ms = 0, digit, offset_s;

    if (!take_number(&text, 4, 9999, &t.tm_year) || !take_char(&text, '-') || !take_number(&text, 2, 12, &month) ||
        !take_char(&text, '-') || !take_number(&text, 2, 31, &t.tm_mday) || !take_char(&text, 'T') ||
        !take_number(&text, 2, 23, &t.tm_hour) || !take_char(&text, ':') || !take_number(&text, 2, 59, &t.tm_min) ||
        !take_char(&text, ':') || !take_number(&text, 2, 59, &t.tm_sec))
        return DFS_EINVAL;
    if (take_char(&text, '.'))
        for (int scale = 100; take_number(&text, 1, 9, &digit); scale /= 10)
            ms += digit * scale;
    if (!take_zone(&text, &offset_s) || text.n != 0)
        return DFS_EINVAL;
    t.tm_year -= 1900;
    t.tm_mon = month - 1;
    time_t seconds = timegm(&t) - offset_s;
    if (seconds < 0 || t.tm_mon != month - 1) /* timegm() turns 30 February into a day of March */
        return DFS_EINVAL;
    *unix_ms = (uint64_t)seconds * 1000 + (uint64_t)ms;
    return 0;
}
