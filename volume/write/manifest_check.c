/* Checks the syntax of an uploaded manifest, the JSON list of a large file's chunks, and that the chunks have no gaps or
 * overlaps. */
#include "volume/write/manifest_check.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/gzip.h"

struct chunk_range {
    uint64_t offset, bytes;
    size_t listed;
};

__attribute__((format(printf, 2, 3)))
static int wrong(char why[MANIFEST_WHY_MAX], const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(why, MANIFEST_WHY_MAX, fmt, ap);
    va_end(ap);
    return DFS_EINVAL;
}

/* Orders chunks by offset, and then by size, so that an empty chunk precedes one at the same offset. SeaweedFS appends an empty
 * chunk to a file that exactly fills its last chunk. */
static int by_offset(const void *a, const void *b)
{
    const struct chunk_range *x = a, *y = b;
    if (x->offset != y->offset)
        return x->offset < y->offset ? -1 : 1;
    return x->bytes < y->bytes ? -1 : x->bytes > y->bytes;
}

static int check_number(const json_t *chunk, size_t listed, const char *key, uint64_t *out, char why[MANIFEST_WHY_MAX])
{
    const json_t *v = json_object_get(chunk, key);
    if (!json_is_integer(v))
        return wrong(why, "chunk %zu: its %s is %s", listed, key, v == NULL ? "missing" : "not a whole number");
    if (json_integer_value(v) < 0)
        return wrong(why, "chunk %zu: its %s is negative", listed, key);
    *out = (uint64_t)json_integer_value(v);
    return 0;
}

static int check_chunk(const json_t *chunk, size_t listed, struct chunk_range *out, char why[MANIFEST_WHY_MAX])
{
    struct fid fid;
    const char *text = json_string_value(json_object_get(chunk, "fid"));
    if (!json_is_object(chunk))
        return wrong(why, "chunk %zu is not an object", listed);
    if (text == NULL || fid_parse(bytes_str(text), &fid) != 0)
        return wrong(why, "chunk %zu: its fid is %s", listed, text == NULL ? "missing" : "not a file id");
    out->listed = listed;
    int rc = check_number(chunk, listed, "offset", &out->offset, why);
    return rc == 0 ? check_number(chunk, listed, "size", &out->bytes, why) : rc;
}

/* Checks that each chunk begins where the previous one ends, and sets *end to the end of the last. */
static int check_ranges(struct chunk_range *p, size_t n, uint64_t *end, char why[MANIFEST_WHY_MAX])
{
    *end = 0;
    qsort(p, n, sizeof *p, by_offset);
    for (size_t i = 0; i < n; i++) {
        if (p[i].offset != *end)
            return wrong(why, "chunk %zu begins at %" PRIu64 ", where the chunks before it end at %" PRIu64 ": %s", p[i].listed,
                         p[i].offset, *end, p[i].offset > *end ? "bytes are missing" : "they overlap");
        if (p[i].bytes > INT64_MAX - *end)
            return wrong(why, "chunk %zu: its end exceeds the maximum file size", p[i].listed);
        *end += p[i].bytes;
    }
    return 0;
}

static int check_list(const json_t *doc, const json_t *list, char why[MANIFEST_WHY_MAX])
{
    size_t n = json_array_size(list);
    const json_t *size = json_object_get(doc, "size");
    uint64_t end;
    int rc = 0;
    if (n > MANIFEST_CHUNKS_MAX) {
        wrong(why, "it has %zu chunks, the limit is %u", n, MANIFEST_CHUNKS_MAX);
        return DFS_ETOOBIG;
    }
    struct chunk_range *p = calloc(n + 1, sizeof *p);
    if (p == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; rc == 0 && i < n; i++)
        rc = check_chunk(json_array_get(list, i), i, &p[i], why);
    if (rc == 0)
        rc = check_ranges(p, n, &end, why);
    if (rc == 0 && size != NULL && !json_is_integer(size))
        rc = wrong(why, "its size is not a whole number");
    /* Compare the declared size with that of the chunks, unless it is 0, which many clients use for an unknown size. */
    if (rc == 0 && json_integer_value(size) != 0 && json_integer_value(size) != (json_int_t)end)
        rc = wrong(why, "its size is %" JSON_INTEGER_FORMAT " bytes, but its chunks have %" PRIu64, json_integer_value(size), end);
    free(p);
    return rc;
}

static int check_texts(const json_t *doc, char why[MANIFEST_WHY_MAX])
{
    static const char *const keys[] = {"name", "mime"};
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        const json_t *v = json_object_get(doc, keys[i]);
        if (v != NULL && !json_is_string(v))
            return wrong(why, "its %s is not a string", keys[i]);
    }
    return 0;
}

static int check_json(struct bytes json, char why[MANIFEST_WHY_MAX])
{
    json_error_t at;
    if (bytes_skip_bom(json).n != json.n)
        return wrong(why, "it begins with a byte order mark");
    json_t *doc = json_loadb(json.p != NULL ? json.p : "", json.n, JSON_REJECT_DUPLICATES, &at);
    const json_t *list = json_object_get(doc, "chunks");
    int rc;
    if (doc == NULL)
        rc = wrong(why, "line %d, column %d: %s", at.line, at.column, at.text);
    else if (!json_is_array(list))
        rc = wrong(why, "it has no 'chunks' array");
    else
        rc = check_texts(doc, why);
    if (rc == 0)
        rc = check_list(doc, list, why);
    json_decref(doc);
    return rc;
}

int manifest_check(struct bytes sent, bool gzip, char why[MANIFEST_WHY_MAX])
{
    char *plain = NULL;
    size_t n;
    why[0] = '\0';
    if (!gzip)
        return check_json(sent, why);
    int rc = gzip_inflate_all(sent, MANIFEST_JSON_MAX, &plain, &n);
    if (rc == 0)
        rc = check_json(bytes_of(plain, n), why);
    free(plain);
    return rc;
}

/* Rejects a manifest with a chunk whose key is below first_key, or above INT64_MAX, where no master assigns any.  It uses the
 * parser of reads and deletes, so that no unusual spelling hides a chunk from this check. */
int manifest_check_age(struct bytes sent, bool gzip, uint64_t first_key, char why[MANIFEST_WHY_MAX])
{
    struct manifest m;
    int rc = manifest_parse_stored(sent, gzip, &m);
    if (rc != 0)
        return rc == DFS_ENOMEM ? rc : wrong(why, "%s", dfs_err_text(rc));
    for (uint32_t i = 0; rc == 0 && i < m.count; i++)
        if (m.chunks[i].fid.key < first_key || m.chunks[i].fid.key > INT64_MAX) {
            fid_format(&m.chunks[i].fid, why);
            rc = DFS_EDENIED;
        }
    manifest_release(&m);
    return rc;
}
