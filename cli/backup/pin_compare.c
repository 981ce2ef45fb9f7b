/* Looks in the earlier state for the contents that are damaged in the later one. */
#include "cli/backup/pin_compare.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/journal/pinned_map.h"
#include "gateway/fs/store/rows.h"
#include "needle/array.h"
#include "needle/err.h"

struct damaged_content {
    uint64_t id;
    bool has_existed, was_damaged; /* in the earlier state */
};

int content_needle_decode(struct bytes key, struct bytes value, struct content_needle *out)
{
    struct arena arena = {0};
    struct fs_needle needle = {0};
    int rc = fs_needle_decode(&arena, key, value, &needle);

    *out = (struct content_needle){.is_valid = rc == 0, .content = needle.content, .fid = needle.fid};
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

static int order_contents(const void *id, const void *content)
{
    uint64_t x = *(const uint64_t *)id, y = ((const struct damaged_content *)content)->id;

    return (x > y) - (x < y);
}

static struct damaged_content *find_content(const struct damaged_contents *list, uint64_t id)
{
    return bsearch(&id, list->v, list->count, sizeof *list->v, order_contents);
}

int damaged_contents_add(struct damaged_contents *list, uint64_t id)
{
    if (list->count > 0 && list->v[list->count - 1].id == id)
        return 0;
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    list->v[list->count] = (struct damaged_content){.id = id};
    list->count++;
    return 0;
}

static int take_earlier_needle(void *comparison, struct bytes key, struct bytes value)
{
    const struct pin_comparison *c = comparison;
    struct content_needle needle;
    int rc = content_needle_decode(key, value, &needle);

    if (!needle.is_valid)
        return rc;
    struct damaged_content *content = find_content(c->damaged, needle.content);

    if (content == NULL)
        return 0;
    rc = backup_lookup_find(c->lookup, &needle.fid);
    content->was_damaged |= rc == DFS_ENOTFOUND;
    return rc == DFS_ENOMEM ? rc : 0;
}

static int take_earlier_extent(void *contents, struct bytes key, struct bytes value)
{
    struct damaged_content *content = NULL;
    struct arena arena = {0};
    struct fs_extent extent;
    int rc = fs_extent_decode(&arena, key, value, &extent);

    if (rc == 0)
        content = find_content(contents, extent.content);
    if (content != NULL)
        content->has_existed = true;
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

int pin_compare(struct journal_admin *a, const struct pin_comparison *c, uint64_t *count)
{
    struct pinned_map earlier = {.admin = a, .journal_id = c->journal_id};
    struct pin_comparison comparison = *c;
    struct damaged_contents *list = c->damaged;

    snprintf(earlier.pin, sizeof earlier.pin, "%s", c->earlier_pin);
    int rc = pinned_map_scan_type(&earlier, FS_ROW_NEEDLE, take_earlier_needle, &comparison);
    if (rc == 0)
        rc = pinned_map_scan_type(&earlier, FS_ROW_EXTENT, take_earlier_extent, list);
    *count = 0;
    for (size_t i = 0; i < list->count; i++)
        if (list->v[i].has_existed && !list->v[i].was_damaged)
            (*count)++;
    return rc;
}
