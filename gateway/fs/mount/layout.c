/* Decodes layouts, and finds extents in them. */
#include "gateway/fs/mount/layout.h"

#include "gateway/fs/base/format.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

static bool is_valid(const Fs__Layout *in, const Fs__Extent *e, uint64_t least_offset)
{
    if (e->offset < least_offset || e->offset >= in->end || e->length == 0 || e->length > in->end - e->offset)
        return false;
    if (e->needle == 0 || e->needle > in->n_needles)
        return e->needle == 0 && e->data.len == e->length;
    const Fs__Needle *needle = in->needles[e->needle - 1];

    return needle->volume != 0 && needle->size <= FS_NEEDLE_BYTES && (uint64_t)e->needle_offset + e->length <= needle->size;
}

int file_layout_decode(const Fs__Layout *in, uint64_t offset, struct file_layout **out)
{
    if (in == NULL || in->start > offset || in->end <= offset || in->end > FS_FILE_BYTES_MAX ||
        in->n_extents > FS_LAYOUT_EXTENTS_MAX)
        return DFS_EPROTO;
    size_t bytes = sizeof **out + in->n_extents * sizeof(struct file_extent);
    uint64_t end = 0;

    for (size_t i = 0; i < in->n_extents; i++) {
        if (!is_valid(in, in->extents[i], end))
            return DFS_EPROTO;
        end = in->extents[i]->offset + in->extents[i]->length;
        bytes += in->extents[i]->data.len;
    }
    struct file_layout *l = malloc(bytes);

    if (l == NULL)
        return DFS_ENOMEM;
    *l = (struct file_layout){in->start, in->end, bytes, (uint32_t)in->n_extents};
    char *data = (char *)&l->extents[l->count];

    for (uint32_t i = 0; i < l->count; i++) {
        const Fs__Extent *e = in->extents[i];

        l->extents[i] = (struct file_extent){.offset = e->offset, .length = e->length, .needle_offset = e->needle_offset};
        if (e->needle == 0) {
            memcpy(data, e->data.data, e->length);
            l->extents[i].data = data;
            data += e->length;
        } else {
            const Fs__Needle *needle = in->needles[e->needle - 1];

            l->extents[i].needle_bytes = needle->size;
            l->extents[i].proof = needle->proof;
            l->extents[i].fid = (struct fid){.volume_id = needle->volume, .cookie = needle->cookie, .key = needle->key};
        }
    }
    *out = l;
    return 0;
}

const struct file_extent *file_layout_find(const struct file_layout *l, uint64_t offset)
{
    uint32_t i = lower_bound_u64(l->extents, sizeof *l->extents, l->count, offset);

    if (i > 0 && l->extents[i - 1].offset + l->extents[i - 1].length > offset)
        i--;
    return i < l->count ? &l->extents[i] : NULL;
}

const struct file_extent *file_layout_next(const struct file_layout *l, const struct file_extent *e)
{
    return e + 1 < l->extents + l->count ? e + 1 : NULL;
}

static int order_after_start(const void *offset, const void *layout)
{
    return *(const uint64_t *)offset >= (*(struct file_layout *const *)layout)->start ? 1 : -1;
}

/* The number of layouts that begin at or before `offset`. */
static size_t count_up_to(const struct layout_cache *c, uint64_t offset)
{
    return lower_bound(&offset, c->layouts, c->count, sizeof *c->layouts, order_after_start);
}

void layout_cache_add(struct layout_cache *c, struct file_layout *l)
{
    size_t i = count_up_to(c, l->start);

    if ((i > 0 && c->layouts[i - 1]->end >= l->end) || !ARRAY_RESERVE(c->layouts, c->cap, c->count + 1)) {
        free(l);
        return;
    }
    ARRAY_INSERT(c->layouts, c->count, i, l);
    c->memory_bytes += l->memory_bytes;
}

const struct file_layout *layout_cache_find(const struct layout_cache *c, uint64_t offset)
{
    size_t i = count_up_to(c, offset);

    return i > 0 && c->layouts[i - 1]->end > offset ? c->layouts[i - 1] : NULL;
}

void layout_cache_release(struct layout_cache *c)
{
    for (uint32_t i = 0; i < c->count; i++)
        free(c->layouts[i]);
    free(c->layouts);
    *c = (struct layout_cache){0};
}
