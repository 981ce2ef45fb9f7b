/* File ids: text to numbers and back, and the forms in which a request path names one. */
#include "needle/fid.h"

#include "needle/err.h"

#define COOKIE_DIGITS 8u
#define FID_DIGITS_MAX 24u

/* Position of the last `c`, or text.n. */
static size_t find_last(struct bytes text, char c)
{
    for (size_t i = text.n; i > 0; i--)
        if (text.p[i - 1] == c)
            return i - 1;
    return text.n;
}

static size_t find_first(struct bytes text, char c)
{
    const char *p = text.n == 0 ? NULL : memchr(text.p, c, text.n);
    return p == NULL ? text.n : (size_t)(p - text.p);
}

static struct bytes head_of(struct bytes text, size_t n)
{
    return bytes_of(text.p, n);
}

static struct bytes rest_of(struct bytes text, size_t from)
{
    return from >= text.n ? BYTES_NONE : bytes_of(text.p + from, text.n - from);
}

static int parse_decimal(struct bytes text, uint64_t max, uint64_t *out)
{
    uint64_t v = 0;

    if (text.n == 0)
        return DFS_EINVAL;
    for (size_t i = 0; i < text.n; i++) {
        unsigned digit = (unsigned)(unsigned char)text.p[i] - '0';
        if (digit > 9 || v > (max - digit) / 10)
            return DFS_EINVAL;
        v = v * 10 + digit;
    }
    *out = v;
    return 0;
}

/* At most 16 digits.  By a table: whether a digit of a cookie is a letter is a branch that no processor can foresee. */
static int parse_hex(struct bytes text, uint64_t *out)
{
    static const uint8_t value_plus_1[256] = {
        ['0'] = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, ['a'] = 11, 12, 13, 14, 15, 16, ['A'] = 11, 12, 13, 14, 15, 16,
    };
    uint64_t v = 0;

    for (size_t i = 0; i < text.n; i++) {
        unsigned digit = value_plus_1[(uint8_t)text.p[i]];
        if (digit == 0)
            return DFS_EINVAL;
        v = v << 4 | (digit - 1);
    }
    *out = v;
    return 0;
}

int volume_id_parse(struct bytes text, uint32_t *out)
{
    uint64_t v;

    if (parse_decimal(text, UINT32_MAX, &v) != 0 || v == 0)
        return DFS_EINVAL;
    *out = (uint32_t)v;
    return 0;
}

static int fid_parse_key_cookie(struct bytes text, uint64_t *key, uint32_t *cookie)
{
    size_t underscore = find_first(text, '_');
    struct bytes hex = head_of(text, underscore);
    uint64_t k, c, delta = 0;

    if (hex.n <= COOKIE_DIGITS || hex.n > FID_DIGITS_MAX)
        return DFS_EINVAL;
    if (parse_hex(head_of(hex, hex.n - COOKIE_DIGITS), &k) != 0 ||
        parse_hex(rest_of(hex, hex.n - COOKIE_DIGITS), &c) != 0)
        return DFS_EINVAL;
    if (underscore < text.n && parse_decimal(rest_of(text, underscore + 1), UINT64_MAX, &delta) != 0)
        return DFS_EINVAL;
    if (delta > UINT64_MAX - k)
        return DFS_EINVAL;
    *key = k + delta;
    *cookie = (uint32_t)c;
    return 0;
}

/* Parses the two parts of a fid: volume id, and key with cookie. */
static int parse_halves(struct bytes volume, struct bytes key_cookie, struct fid *out)
{
    struct fid fid;

    if (volume_id_parse(volume, &fid.volume_id) != 0 || fid_parse_key_cookie(key_cookie, &fid.key, &fid.cookie) != 0)
        return DFS_EINVAL;
    *out = fid;
    return 0;
}

int fid_parse(struct bytes text, struct fid *out)
{
    size_t comma = find_first(text, ',');

    if (comma == text.n)
        return DFS_EINVAL;
    return parse_halves(head_of(text, comma), rest_of(text, comma + 1), out);
}

static struct bytes ext_of(struct bytes name)
{
    return rest_of(name, find_last(name, '.'));
}

/* Takes the next component off the front.  Several slashes in a row count as one, as in servers that clean paths. */
static struct bytes take_component(struct bytes *path)
{
    size_t from = 0;
    while (from < path->n && path->p[from] == '/')
        from++;
    struct bytes rest = rest_of(*path, from), one = head_of(rest, find_first(rest, '/'));
    *path = rest_of(rest, one.n);
    return one;
}

/* The position of the comma; *behind: the position after it.  It may still be "%2C", when a client escaped it twice, or when the
 * text was never percent-decoded. */
static size_t find_comma(struct bytes text, size_t *behind)
{
    size_t at = find_first(text, ',');
    *behind = at + 1;
    for (size_t i = 0; at == text.n && i + 3 <= text.n; i++)
        if (text.p[i] == '%' && text.p[i + 1] == '2' && (text.p[i + 2] | 0x20) == 'c') {
            *behind = i + 3;
            return i;
        }
    return at;
}

/* "<volume>,<hex>[.ext]", or the same in two components. */
static int take_file(struct bytes *path, struct bytes *ext, struct fid *fid)
{
    struct bytes volume = take_component(path), file;
    size_t behind, comma = find_comma(volume, &behind);

    file = comma < volume.n ? rest_of(volume, behind) : take_component(path);
    *ext = ext_of(file);
    return parse_halves(head_of(volume, comma), head_of(file, find_first(file, '.')), fid);
}

int fid_parse_spelled(struct bytes text, struct fid *out)
{
    struct bytes rest = text, ext;

    return take_file(&rest, &ext, out);
}

int fid_parse_path(struct bytes path, struct fid_path *out)
{
    struct fid_path fp = {.filename = BYTES_NONE};
    struct bytes rest = path;

    if (path.n == 0 || path.p[0] != '/')
        return DFS_EINVAL;
    if (take_file(&rest, &fp.ext, &fp.fid) != 0) {
        rest = rest_of(path, find_last(path, '/')); /* behind other folders, such as the prefix of a proxy */
        if (take_file(&rest, &fp.ext, &fp.fid) != 0)
            return DFS_EINVAL;
    }
    for (struct bytes name; (name = take_component(&rest)).n > 0;)
        fp.filename = name;
    if (fp.filename.n > 0)
        fp.ext = ext_of(fp.filename);
    *out = fp;
    return 0;
}

/* 10 to 24 digits and a zero. */
static size_t write_key_cookie(uint64_t key, uint32_t cookie, char *out)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t b[12];
    size_t from = 0, n = 0;

    be64_put(b, key);
    be32_put(b + 8, cookie);
    while (from < 7 && b[from] == 0) /* one byte of the key stays: nine digits at least, or it could not be read back */
        from++;
    for (; from < sizeof b; from++) {
        out[n++] = digits[b[from] >> 4];
        out[n++] = digits[b[from] & 15];
    }
    out[n] = '\0';
    return n;
}

/* Without printf(), which took a twentieth of an assign's CPU time outside the kernel: every assign writes one. */
static size_t write_volume_id(uint32_t id, char *out)
{
    size_t n = 1;

    for (uint32_t rest = id; rest >= 10; rest /= 10)
        n++;
    for (size_t i = n; i > 0; id /= 10)
        out[--i] = (char)('0' + id % 10);
    return n;
}

size_t fid_format(const struct fid *fid, char out[FID_TEXT_MAX])
{
    size_t n = write_volume_id(fid->volume_id, out);

    out[n++] = ',';
    return n + write_key_cookie(fid->key, fid->cookie, out + n);
}

bool cookie_eq(uint32_t a, uint32_t b)
{
    /* No branch on the data: diff - 1 has its top bit set only when diff is 0. */
    uint64_t diff = a ^ b;
    return (bool)(((diff - 1) >> 63) & 1);
}
