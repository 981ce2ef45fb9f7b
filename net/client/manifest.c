/* {"name":"big.txt","mime":"text/plain","size":11,"chunks":[{"fid":"4,16..","offset":0,"size":6},...]} */
#include "net/client/manifest.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/gzip.h"

/* Chunks of one offset stay as they are listed. */
static int by_offset(const void *a, const void *b)
{
    const struct manifest_chunk *x = a, *y = b;
    if (x->offset != y->offset)
        return x->offset < y->offset ? -1 : 1;
    return x->listed < y->listed ? -1 : 1;
}

static char *text_of(const json_t *doc, const char *key)
{
    const char *s = json_string_value(json_object_get(doc, key));
    return strdup(s != NULL ? s : "");
}

/* A number, or nothing, which is 0. */
static int number_of(const json_t *doc, const char *key, uint64_t *out)
{
    const json_t *v = json_object_get(doc, key);
    if (v != NULL && !json_is_integer(v) && !json_is_null(v))
        return DFS_EPROTO;
    if (json_integer_value(v) < 0)
        return DFS_ECORRUPT;
    *out = (uint64_t)json_integer_value(v);
    return 0;
}

static int parse_chunk(const json_t *doc, struct manifest_chunk *out)
{
    const char *fid = json_string_value(json_object_get(doc, "fid"));
    int rc = number_of(doc, "offset", &out->offset);
    if (rc == 0)
        rc = number_of(doc, "size", &out->bytes);
    if (rc == 0 && (fid == NULL || fid_parse(bytes_str(fid), &out->fid) != 0))
        rc = DFS_ECORRUPT;
    return rc;
}

/* Puts the chunks behind one another, in the order of their offsets. */
static int lay_out(struct manifest *m)
{
    uint64_t at = 0;
    qsort(m->chunks, m->count, sizeof *m->chunks, by_offset);
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->chunks[i].bytes > INT64_MAX - at)
            return DFS_ECORRUPT;
        m->chunks[i].offset = at;
        at += m->chunks[i].bytes;
    }
    m->size = at;
    return 0;
}

int manifest_parse(struct bytes json, struct manifest *out)
{
    struct manifest m;
    json_t *doc = json_loadb(json.p != NULL ? json.p : "", json.n, 0, NULL);
    json_t *list = json_object_get(doc, "chunks");
    size_t n = json_array_size(list);
    uint64_t said;
    int rc = DFS_EPROTO;
    memset(&m, 0, sizeof m);
    if (!json_is_object(doc) || (list != NULL && !json_is_array(list) && !json_is_null(list)))
        goto out;
    rc = DFS_ETOOBIG;
    if (n > MANIFEST_CHUNKS_MAX)
        goto out;
    rc = DFS_ENOMEM;
    m.name = text_of(doc, "name");
    m.mime = text_of(doc, "mime");
    m.chunks = calloc(n + 1, sizeof *m.chunks);
    if (m.name == NULL || m.mime == NULL || m.chunks == NULL)
        goto out;
    rc = number_of(doc, "size", &said);
    while (rc == 0 && m.count < n) {
        rc = parse_chunk(json_array_get(list, m.count), &m.chunks[m.count]);
        m.chunks[m.count].listed = m.count;
        m.count++;
    }
    if (rc == 0)
        rc = lay_out(&m);
    if (rc == 0) {
        *out = m;
        memset(&m, 0, sizeof m);
    }
out:
    manifest_release(&m);
    json_decref(doc);
    return rc;
}

int manifest_parse_stored(struct bytes stored, bool compressed, struct manifest *out)
{
    char *plain = NULL;
    size_t n;
    if (!compressed || !gzip_looks_like(stored))
        return manifest_parse(stored, out);
    int rc = gzip_inflate_all(stored, MANIFEST_JSON_MAX, &plain, &n);
    if (rc == 0)
        rc = manifest_parse(bytes_of(plain, n), out);
    free(plain);
    return rc;
}

void manifest_release(struct manifest *m)
{
    free(m->name);
    free(m->mime);
    free(m->chunks);
    memset(m, 0, sizeof *m);
}

void manifest_format(const struct manifest *m, const char *name, struct bytes mime, struct jsonw *w)
{
    char fid[FID_TEXT_MAX];

    jsonw_object(w);
    jsonw_put_str(w, "name", name);
    jsonw_put_string(w, "mime", mime);
    jsonw_put_u64(w, "size", m->size);
    jsonw_put_array(w, "chunks");
    for (const struct manifest_chunk *c = m->chunks; c < m->chunks + m->count; c++) {
        fid_format(&c->fid, fid);
        jsonw_object(w);
        jsonw_put_str(w, "fid", fid);
        jsonw_put_u64(w, "offset", c->offset);
        jsonw_put_u64(w, "size", c->bytes);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}
