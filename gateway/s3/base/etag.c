/* Formats ETags, and compares them with those that clients send. */
#include "gateway/s3/base/etag.h"

#include "net/text/ascii.h"
#include "net/text/number_text.h"

struct bytes s3_etag_format(ProtobufCBinaryData md5, uint32_t parts, char out[ETAG_TEXT_MAX])
{
    static const char digits[] = "0123456789abcdef";
    char *w = out;

    *w++ = '"';
    for (size_t i = 0; i < md5.len && i < MD5_BYTES; i++) {
        *w++ = digits[md5.data[i] >> 4];
        *w++ = digits[md5.data[i] & 15];
    }
    if (parts != 0) {
        *w++ = '-';
        w += number_text_u64(parts, w);
    }
    *w++ = '"';
    *w = '\0';
    return bytes_of(out, (size_t)(w - out));
}

struct bytes s3_etag_unquote(struct bytes text)
{
    text = bytes_trim(text);
    bool is_quoted = text.n >= 2 && text.p[0] == '"' && text.p[text.n - 1] == '"';
    return is_quoted ? bytes_of(text.p + 1, text.n - 2) : text;
}

bool s3_etag_parse(struct bytes text, uint8_t md5[MD5_BYTES])
{
    text = s3_etag_unquote(text);
    if (text.n != 2 * (size_t)MD5_BYTES)
        return false;
    for (size_t i = 0; i < MD5_BYTES; i++) {
        int high = ascii_hex(text.p[2 * i]), low = ascii_hex(text.p[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        md5[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

bool s3_etag_listed(struct bytes list, const S3__Object *object)
{
    char text[ETAG_TEXT_MAX];
    struct bytes own = s3_etag_unquote(s3_etag_format(object->md5, object->parts, text)), item;

    while (bytes_split(&list, ',', &item)) {
        item = bytes_trim(item);
        if (bytes_has_iprefix(item, BYTES_LIT("W/"))) /* a proxy that compresses a response makes its ETag weak */
            item = bytes_of(item.p + 2, item.n - 2);
        item = s3_etag_unquote(item);
        if (bytes_eq(item, BYTES_LIT("*")) || bytes_eq(item, own))
            return true;
    }
    return false;
}

bool s3_has_conditions(const S3__Conditions *c)
{
    return c != NULL && (bytes_str(c->if_match).n != 0 || bytes_str(c->if_none_match).n != 0 || c->has_size || c->time_s != 0);
}

enum s3_error s3_check_conditions(const S3__Conditions *c, const S3__Object *object)
{
    if (c == NULL)
        return S3_OK;
    struct bytes match = bytes_str(c->if_match), none_match = bytes_str(c->if_none_match);
    if (object == NULL || object->is_marker)
        return match.n != 0 || c->has_size || c->time_s != 0 ? S3_NO_SUCH_KEY : S3_OK;
    if ((match.n != 0 && !s3_etag_listed(match, object)) || (none_match.n != 0 && s3_etag_listed(none_match, object)) ||
        (c->has_size && c->size != object->size) || (c->time_s != 0 && c->time_s != object->time_s))
        return S3_PRECONDITION_FAILED;
    return S3_OK;
}
