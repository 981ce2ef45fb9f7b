/* Encodes, decodes, reads and writes dfs.checked. */
#include "cli/backup/check_file.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "volume/backup/key_runs.h"

#define MAGIC             "DFSCHECK"
#define MAGIC_BYTES       8u
#define CRC_BYTES         4u
#define FORMAT            1u
#define FILE_BYTES_MAX    (1u << 30)
#define NUMBER_BYTES_MAX  10u
/* The least that the file has for each. */
#define MARK_BYTES_MIN    3u
#define RUN_BYTES_MIN     3u
#define JOURNAL_BYTES_MIN 7u

/* ---- encoding ---- */

struct output {
    char *p;
    size_t n, cap;
    int rc; /* nothing is appended after a failure */
};

static void put(struct output *out, struct bytes more)
{
    if (out->rc == 0 && more.n > FILE_BYTES_MAX - out->n)
        out->rc = DFS_ETOOBIG;
    if (out->rc == 0 && !ARRAY_RESERVE(out->p, out->cap, out->n + more.n))
        out->rc = DFS_ENOMEM;
    if (out->rc != 0)
        return;
    memcpy(out->p + out->n, more.p, more.n);
    out->n += more.n;
}

static void put_number(struct output *out, uint64_t value)
{
    uint8_t bytes[NUMBER_BYTES_MAX];
    size_t n = 0;

    for (; value >= 0x80; value >>= 7)
        bytes[n++] = (uint8_t)(value | 0x80);
    bytes[n++] = (uint8_t)value;
    put(out, bytes_of(bytes, n));
}

static void put_runs(struct output *out, const struct key_runs *runs)
{
    struct key_run before = {0};

    put_number(out, runs->count);
    for (size_t i = 0; i < runs->count; i++) {
        const struct key_run *run = &runs->v[i];

        put_number(out, run->volume_id - before.volume_id);
        put_number(out, key_run_first(run) - (run->volume_id == before.volume_id ? before.end_key : 0));
        put_number(out, run->count);
        before = *run;
    }
}

static void put_journal(struct output *out, const struct checked_journal *j)
{
    put_number(out, j->id);
    put_number(out, strlen(j->pin));
    put(out, bytes_str(j->pin));
    put_number(out, j->full_check_s);
    put_number(out, j->last_blob.volume_id);
    put_number(out, j->last_blob.key);
    put_number(out, j->last_blob.cookie);
    put_runs(out, &j->needles);
}

static size_t count_known(const struct check_cache *c)
{
    size_t count = 0;

    for (size_t i = 0; i < c->count; i++)
        count += c->journals[i].needles.count > 0;
    return count;
}

int check_cache_encode(const struct check_cache *c, struct bytes *out)
{
    struct output b = {0};
    char crc[CRC_BYTES];

    put(&b, BYTES_LIT(MAGIC));
    put_number(&b, FORMAT);
    put_number(&b, c->mark_count);
    for (size_t i = 0; i < c->mark_count; i++) {
        put_number(&b, c->marks[i].volume_id);
        put_number(&b, c->marks[i].bytes);
        put_number(&b, c->marks[i].crc);
    }
    put_number(&b, count_known(c));
    for (size_t i = 0; i < c->count; i++)
        if (c->journals[i].needles.count > 0)
            put_journal(&b, &c->journals[i]);
    if (b.rc == 0) {
        be32_put(crc, crc32c(0, b.p, b.n));
        put(&b, bytes_of(crc, sizeof crc));
    }
    if (b.rc != 0) {
        free(b.p);
        return b.rc;
    }
    *out = bytes_of(b.p, b.n);
    return 0;
}

/* ---- decoding ---- */

struct input {
    struct bytes rest;
    int rc; /* after a failure all numbers are 0 */
};

static void require(struct input *in, bool condition)
{
    if (in->rc == 0 && !condition)
        in->rc = DFS_ECORRUPT;
}

static uint64_t take_number(struct input *in, uint64_t max)
{
    uint64_t value = 0;
    size_t n = 0;
    bool continues = true;

    for (; continues && n < in->rest.n && n < NUMBER_BYTES_MAX; n++) {
        uint8_t byte = (uint8_t)in->rest.p[n];

        value |= (uint64_t)(byte & 0x7f) << (7 * n);
        continues = byte >= 0x80;
    }
    in->rest = bytes_of(in->rest.p + n, in->rest.n - n);
    require(in, !continues && value <= max);
    return in->rc == 0 ? value : 0;
}

/* Reads the count of an array, and allocates that. */
static void *take_array(struct input *in, size_t stored_bytes_min, size_t element_bytes, size_t *count)
{
    *count = take_number(in, in->rest.n / stored_bytes_min);
    void *array = calloc(*count + 1, element_bytes);

    if (array == NULL) {
        in->rc = DFS_ENOMEM;
        *count = 0;
    }
    return array;
}

static void take_marks(struct input *in, struct check_cache *c)
{
    c->marks = take_array(in, MARK_BYTES_MIN, sizeof *c->marks, &c->mark_count);
    for (size_t i = 0; i < c->mark_count; i++) {
        c->marks[i].volume_id = (uint32_t)take_number(in, UINT32_MAX);
        c->marks[i].bytes = take_number(in, INT64_MAX);
        c->marks[i].crc = (uint32_t)take_number(in, UINT32_MAX);
        require(in, i == 0 || c->marks[i].volume_id > c->marks[i - 1].volume_id);
    }
}

static void take_runs(struct input *in, struct key_runs *runs)
{
    struct key_run run = {0};

    runs->v = take_array(in, RUN_BYTES_MIN, sizeof *runs->v, &runs->count);
    runs->cap = runs->count;
    for (size_t i = 0; i < runs->count; i++) {
        uint32_t volume_step = (uint32_t)take_number(in, UINT32_MAX - run.volume_id);
        uint64_t first = volume_step == 0 ? run.end_key : 0;

        first += take_number(in, UINT64_MAX - first);
        run.volume_id += volume_step;
        run.count = (uint32_t)take_number(in, min_u64(UINT32_MAX, UINT64_MAX - first));
        run.end_key = first + run.count;
        require(in, run.count > 0);
        runs->v[i] = run;
    }
}

static void take_pin(struct input *in, char out[JOURNAL_NAME_MAX])
{
    size_t n = take_number(in, JOURNAL_NAME_MAX - 1);

    require(in, n <= in->rest.n);
    if (in->rc != 0)
        return;
    memcpy(out, in->rest.p, n);
    in->rest = bytes_of(in->rest.p + n, in->rest.n - n);
}

static void take_journals(struct input *in, struct check_cache *c)
{
    c->journals = take_array(in, JOURNAL_BYTES_MIN, sizeof *c->journals, &c->count);
    for (size_t i = 0; i < c->count && in->rc == 0; i++) {
        struct checked_journal *j = &c->journals[i];

        j->id = take_number(in, UINT64_MAX);
        require(in, i == 0 || j->id > c->journals[i - 1].id);
        take_pin(in, j->pin);
        j->full_check_s = take_number(in, UINT64_MAX);
        j->last_blob.volume_id = (uint32_t)take_number(in, UINT32_MAX);
        j->last_blob.key = take_number(in, UINT64_MAX);
        j->last_blob.cookie = (uint32_t)take_number(in, UINT32_MAX);
        take_runs(in, &j->needles);
    }
}

static uint32_t stored_crc(struct bytes content)
{
    return be32_get(content.p + content.n - CRC_BYTES);
}

int check_cache_decode(struct bytes content, struct check_cache *out)
{
    *out = (struct check_cache){0};
    if (content.n < MAGIC_BYTES + CRC_BYTES || memcmp(content.p, MAGIC, MAGIC_BYTES) != 0 ||
        stored_crc(content) != crc32c(0, content.p, content.n - CRC_BYTES))
        return DFS_ECORRUPT;
    struct input in = {.rest = bytes_of(content.p + MAGIC_BYTES, content.n - MAGIC_BYTES - CRC_BYTES)};

    if (take_number(&in, UINT64_MAX) != FORMAT)
        return DFS_EVERSION;
    take_marks(&in, out);
    take_journals(&in, out);
    require(&in, in.rest.n == 0);
    if (in.rc != 0)
        check_cache_release(out);
    return in.rc;
}

/* ---- the file ---- */

static const char *path_of(const struct check_file *f, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/" BACKUP_CHECKED_NAME, f->dir);
    return out;
}

void check_file_read(struct check_file *f, struct check_cache *out)
{
    char path[PATH_MAX], *content = NULL;
    size_t n = 0;
    int rc = disk_read_file(path_of(f, path), FILE_BYTES_MAX, &content, &n);

    *out = (struct check_cache){0};
    if (rc == 0)
        rc = check_cache_decode(bytes_of(content, n), out);
    f->crc = rc == 0 ? stored_crc(bytes_of(content, n)) : 0;
    free(content);
}

static int store(struct check_file *f, const char *path, const struct check_cache *c)
{
    struct bytes content;
    int rc = check_cache_encode(c, &content);

    if (rc != 0)
        return rc;
    if (stored_crc(content) != f->crc)
        rc = disk_replace_file(path, content.p, content.n);
    f->crc = stored_crc(content);
    free((void *)(uintptr_t)content.p);
    return rc;
}

/* A file that stays behind is harmless, because its pins and marks tell the next run what is still true. */
void check_file_write(struct check_file *f, const struct check_cache *c)
{
    char path[PATH_MAX];

    path_of(f, path);
    if (count_known(c) > 0 && store(f, path, c) == 0)
        return;
    (void)disk_unlink(path);
    f->crc = 0;
}
