/* An array in a temporary file. */
#include "volume/encoding/spool.h"

#include <stdlib.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"

int spool_new(const char *dir, size_t entry_bytes, struct spool **out)
{
    struct spool *s = calloc(1, sizeof *s);
    int rc = s == NULL ? DFS_ENOMEM : disk_open_unnamed(dir, &s->fd);

    CHECK(entry_bytes >= sizeof(uint64_t) && entry_bytes <= SPOOL_WINDOW_BYTES);
    if (rc != 0) {
        free(s);
        return rc;
    }
    s->entry_bytes = entry_bytes;
    *out = s;
    return 0;
}

void spool_free(struct spool *s)
{
    if (s == NULL)
        return;
    disk_close(&s->fd);
    free(s);
}

static size_t window_capacity(const struct spool *s)
{
    return SPOOL_WINDOW_BYTES / s->entry_bytes;
}

int spool_append(struct spool *s, const void *entry)
{
    struct spool_window *tail = &s->tail;

    if (tail->count == window_capacity(s)) {
        int rc = disk_write(s->fd, tail->bytes, tail->count * s->entry_bytes, tail->first * s->entry_bytes);

        if (rc != 0)
            return rc;
        tail->first = s->count;
        tail->count = 0;
    }
    memcpy(tail->bytes + tail->count * s->entry_bytes, entry, s->entry_bytes);
    tail->count++;
    s->count++;
    return 0;
}

static const uint8_t *entry_in(const struct spool *s, const struct spool_window *window, uint64_t index)
{
    bool inside = index >= window->first && index - window->first < window->count;

    return inside ? window->bytes + (index - window->first) * s->entry_bytes : NULL;
}

int spool_get(const struct spool *s, struct spool_window *window, uint64_t index, void *out)
{
    const uint8_t *entry = entry_in(s, index >= s->tail.first ? &s->tail : window, index);

    CHECK(index < s->count);
    if (entry == NULL) {
        size_t count = (size_t)min_u64(window_capacity(s), s->tail.first - index);
        int rc = disk_read(s->fd, window->bytes, count * s->entry_bytes, index * s->entry_bytes, NULL);

        window->first = index;
        window->count = rc == 0 ? count : 0;
        if (rc != 0)
            return rc;
        entry = window->bytes;
    }
    memcpy(out, entry, s->entry_bytes);
    return 0;
}

static int leading_number(const struct spool *s, uint64_t index, uint64_t *out)
{
    const uint8_t *entry = entry_in(s, &s->tail, index);

    if (entry == NULL)
        return disk_read(s->fd, out, sizeof *out, index * s->entry_bytes, NULL);
    memcpy(out, entry, sizeof *out);
    return 0;
}

int spool_lower_bound(const struct spool *s, uint64_t value, uint64_t *index)
{
    uint64_t low = 0, high = s->count;

    while (low < high) {
        uint64_t middle = low + (high - low) / 2, there;
        int rc = leading_number(s, middle, &there);

        if (rc != 0)
            return rc;
        if (there < value)
            low = middle + 1;
        else
            high = middle;
    }
    *index = low;
    return 0;
}
