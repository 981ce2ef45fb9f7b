/* Writes the elements of xml.h.  A list has thousands of them, so nothing here calls printf. */
#include <time.h>

#include "gateway/s3/base/xml.h"
#include "needle/err.h"
#include "needle/utf8.h"
#include "net/text/ascii.h"

#define LAST_SECOND UINT64_C(253402300799) /* of the year 9999 */
#define NUMBER_DIGITS_MAX 20u

static inline void put(struct xml_writer *w, struct bytes more)
{
    struct text_buffer *t = &w->text;

    if (more.n == 0 || t->failed || more.n >= t->cap - t->len) {
        text_append(t, more);
        return;
    }
    memcpy(t->data + t->len, more.p, more.n);
    t->len += more.n;
    t->data[t->len] = '\0';
}

void xml_begin(struct xml_writer *w, const char *root)
{
    *w = (struct xml_writer){.root = root};
    put(w, BYTES_LIT(XML_DECLARATION "<"));
    put(w, bytes_str(root));
    put(w, BYTES_LIT(" xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"));
}

void xml_open(struct xml_writer *w, const char *name)
{
    put(w, BYTES_LIT("<"));
    put(w, bytes_str(name));
    put(w, BYTES_LIT(">"));
}

void xml_close(struct xml_writer *w, const char *name)
{
    put(w, BYTES_LIT("</"));
    put(w, bytes_str(name));
    put(w, BYTES_LIT(">"));
}

/* Like AWS, this writes a control character as a reference, although XML 1.0 allows only three of them.  A client that stores
 * such keys lists them with encoding-type=url. */
static void put_escaped(struct xml_writer *w, unsigned char c)
{
    const char reference[] = {'&', '#', 'x', "0123456789ABCDEF"[c >> 4], "0123456789ABCDEF"[c & 15], ';'};

    put(w, c == '<'                 ? BYTES_LIT("&lt;")
           : c == '>'               ? BYTES_LIT("&gt;")
           : c == '&'               ? BYTES_LIT("&amp;")
           : c == '\0' || c >= 0x80 ? BYTES_LIT("\xef\xbf\xbd")
                                    : bytes_of(reference, sizeof reference));
}

void xml_content(struct xml_writer *w, struct bytes text)
{
    const unsigned char *p = (const unsigned char *)text.p;
    size_t start = 0;

    for (size_t i = 0; i < text.n;) {
        size_t n = p[i] >= 0x80 ? utf8_length(p + i, text.n - i) : p[i] >= ' ' && p[i] != '<' && p[i] != '>' && p[i] != '&';

        if (n != 0) {
            i += n;
            continue;
        }
        put(w, bytes_of(p + start, i - start));
        put_escaped(w, p[i]);
        start = ++i;
    }
    if (start < text.n)
        put(w, bytes_of(p + start, text.n - start));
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
    put(w, text);
    xml_close(w, name);
}

void xml_number(struct xml_writer *w, const char *name, uint64_t value)
{
    char digits[NUMBER_DIGITS_MAX];
    size_t at = sizeof digits;

    do
        digits[--at] = (char)('0' + value % 10);
    while ((value /= 10) != 0);
    put_plain(w, name, bytes_of(digits + at, sizeof digits - at));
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

static void put_digits(char *out, int count, int value)
{
    while (count-- > 0) {
        out[count] = (char)('0' + value % 10);
        value /= 10;
    }
}

void iso_time_format(uint64_t unix_ms, char out[ISO_TIME_BYTES + 1])
{
    time_t seconds = (time_t)min_u64(unix_ms / 1000, LAST_SECOND);
    struct tm t;

    gmtime_r(&seconds, &t);
    memcpy(out, "0000-00-00T00:00:00.000Z", ISO_TIME_BYTES + 1);
    put_digits(out, 4, t.tm_year + 1900);
    put_digits(out + 5, 2, t.tm_mon + 1);
    put_digits(out + 8, 2, t.tm_mday);
    put_digits(out + 11, 2, t.tm_hour);
    put_digits(out + 14, 2, t.tm_min);
    put_digits(out + 17, 2, t.tm_sec);
    put_digits(out + 20, 3, (int)(unix_ms % 1000));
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
