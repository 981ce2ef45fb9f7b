/* Encodes, decodes, sorts and searches lists of file versions. */
#include "net/cluster/file_version.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/needle.h"
#include "needle/order.h"

#define CRC_AT (VERSION_ENTRY_BYTES - 4)

void file_version_encode(const struct file_version *file, uint8_t out[VERSION_ENTRY_BYTES])
{
    be64_put(out, file->key);
    be64_put(out + 8, file->written_ns);
    be64_put(out + 16, file->died_ns);
    be64_put(out + 24, file->file);
    be64_put(out + 32, file->pos);
    be32_put(out + 40, file->cookie);
    be32_put(out + 44, file->size);
    be32_put(out + 48, file->checksum);
    be32_put(out + 52, file->kind);
    be32_put(out + CRC_AT, crc32c(0, out, CRC_AT));
}

int file_version_decode(const uint8_t in[VERSION_ENTRY_BYTES], struct file_version *out)
{
    if (be32_get(in + CRC_AT) != crc32c(0, in, CRC_AT) || be32_get(in + 44) > NEEDLE_BODY_MAX || be32_get(in + 52) > VERSION_DEAD ||
        be64_get(in + 32) > INT64_MAX)
        return DFS_ECORRUPT;
    *out = (struct file_version){be64_get(in),      be64_get(in + 8),  be64_get(in + 16),
                                 be64_get(in + 24), be64_get(in + 32), be32_get(in + 40),
                                 be32_get(in + 44), be32_get(in + 48), (enum version_kind)be32_get(in + 52)};
    return 0;
}

int file_version_each(struct bytes rows, file_version_fn *fn, void *arg)
{
    int rc = rows.n % VERSION_ENTRY_BYTES == 0 ? 0 : DFS_EPROTO;
    struct file_version file;

    for (size_t at = 0; at < rows.n && rc == 0; at += VERSION_ENTRY_BYTES)
        rc = file_version_decode((const uint8_t *)rows.p + at, &file) == 0 ? fn(arg, &file) : DFS_EPROTO;
    return rc;
}

uint64_t file_version_bytes(const struct file_version *file)
{
    return needle_record_bytes(NEEDLE_V3, file->size);
}

int version_list_add(void *list, const struct file_version *file)
{
    struct version_list *l = list;

    if (l->count == VERSION_LIST_MAX)
        return DFS_ETOOBIG;
    if (!ARRAY_RESERVE(l->v, l->cap, l->count + 1))
        return DFS_ENOMEM;
    l->v[l->count++] = *file;
    return 0;
}

static int compare(const void *a, const void *b)
{
    const struct file_version *x = a, *y = b;

    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    if (x->written_ns != y->written_ns)
        return x->written_ns < y->written_ns ? -1 : 1;
    if (x->kind != y->kind)
        return x->kind < y->kind ? -1 : 1;
    return (x->died_ns > y->died_ns) - (x->died_ns < y->died_ns);
}

void version_list_sort(struct version_list *l)
{
    size_t kept = 0;

    for (size_t i = 0; i < l->count; i++)
        if (l->v[i].kind != VERSION_NONE)
            l->v[kept++] = l->v[i];
    l->count = kept;
    if (kept > 0)
        qsort(l->v, kept, sizeof *l->v, compare);
}

size_t version_list_seek(const struct version_list *l, uint64_t key, uint64_t written_ns)
{
    const struct file_version wanted = {.key = key, .written_ns = written_ns};

    return lower_bound(&wanted, l->v, l->count, sizeof *l->v, compare);
}

struct version_list version_list_of_key(const struct version_list *l, uint64_t key)
{
    size_t from = version_list_seek(l, key, 0), to = from;

    while (to < l->count && l->v[to].key == key)
        to++;
    return (struct version_list){.v = to > from ? l->v + from : NULL, .count = to - from};
}
