/* Keeps the disks of a layout sorted by server, rack and data center. */
#include "master/topology/disk_index.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"

/* A position in one order.  Empty fields match anything. */
struct disk_key {
    enum disk_order order;
    struct bytes name, rack;
    const struct data_node *node;
    uint32_t disk_id; /* with node */
};

static const char *name_in(enum disk_order order, const struct data_node *n)
{
    const char *names[DISK_ORDERS] = {
        [DISKS_BY_URL] = n->url, [DISKS_BY_ID] = n->id, [DISKS_BY_RACK] = n->rack, [DISKS_BY_CENTER_AND_RACK] = n->data_center};

    return names[order];
}

static struct disk_key key_of(enum disk_order order, const struct data_node *n, uint32_t disk_id)
{
    return (struct disk_key){order, bytes_str(name_in(order, n)),
                             order == DISKS_BY_CENTER_AND_RACK ? bytes_str(n->rack) : BYTES_NONE, n, disk_id};
}

static int compare_name(const char *have, struct bytes want)
{
    size_t n;

    if (want.n == 0)
        return 0;
    n = strlen(have);
    return n != want.n ? (n > want.n) - (n < want.n) : memcmp(have, want.p, n);
}

static int compare(const struct disk_entry *disk_entry, const struct disk_key *k)
{
    int cmp;

    if (disk_entry->node == k->node)
        return (disk_entry->disk_id > k->disk_id) - (disk_entry->disk_id < k->disk_id);
    cmp = compare_name(name_in(k->order, disk_entry->node), k->name);
    if (cmp == 0)
        cmp = compare_name(disk_entry->node->rack, k->rack);
    return cmp == 0 && k->node != NULL ? strcmp(disk_entry->node->url, k->node->url) : cmp;
}

static int is_before(const void *key, const void *entry)
{
    return compare(*(struct disk_entry *const *)entry, key) < 0;
}

static int is_not_after(const void *key, const void *entry)
{
    return compare(*(struct disk_entry *const *)entry, key) <= 0;
}

/* The number of entries before the key; with_equal: before or at it. */
static uint32_t count_before(const struct disk_index *s, const struct disk_key *k, bool with_equal)
{
    return (uint32_t)lower_bound(k, s->sorted[k->order], s->count, sizeof **s->sorted, with_equal ? is_not_after : is_before);
}

static uint32_t position(const struct disk_index *s, enum disk_order order, const struct data_node *n, uint32_t disk_id)
{
    struct disk_key k = key_of(order, n, disk_id);

    return count_before(s, &k, false);
}

static bool grow_set(struct disk_index *s)
{
    for (enum disk_order order = 0; order < DISK_ORDERS; order++)
        if (!ARRAY_RESERVE(s->sorted[order], s->caps[order], s->count + 1))
            return false;
    return true;
}

static void free_disk_entry(struct disk_entry *disk_entry)
{
    free(disk_entry->volumes);
    free(disk_entry);
}

/* With room for a volume. */
static struct disk_entry *open_disk_entry(struct disk_index *s, struct data_node *n, uint32_t disk_id)
{
    struct disk_entry *disk_entry = malloc(sizeof *disk_entry);

    if (disk_entry == NULL)
        return NULL;
    *disk_entry = (struct disk_entry){.set = s, .node = n, .disk_id = disk_id, .weight = 1};
    if (!ARRAY_RESERVE(disk_entry->volumes, disk_entry->cap, 2) || !grow_set(s)) {
        free_disk_entry(disk_entry);
        return NULL;
    }
    for (enum disk_order order = 0; order < DISK_ORDERS; order++) {
        uint32_t at = position(s, order, n, disk_id);

        memmove(&s->sorted[order][at + 1], &s->sorted[order][at], (s->count - at) * sizeof *s->sorted[order]);
        s->sorted[order][at] = disk_entry;
    }
    s->count++;
    return disk_entry;
}

static void close_disk_entry(struct disk_entry *disk_entry)
{
    struct disk_index *s = disk_entry->set;

    for (enum disk_order order = 0; order < DISK_ORDERS; order++) {
        uint32_t at = position(s, order, disk_entry->node, disk_entry->disk_id);

        CHECK(at < s->count && s->sorted[order][at] == disk_entry);
        memmove(&s->sorted[order][at], &s->sorted[order][at + 1], (s->count - at - 1) * sizeof *s->sorted[order]);
    }
    s->count--;
    free_disk_entry(disk_entry);
}

/* A server lists its volumes together, so their entries are near the last one. */
static uint32_t position_by_url(struct disk_index *s, const struct data_node *n, uint32_t disk_id)
{
    struct disk_entry *const *entries = s->sorted[DISKS_BY_URL];
    uint32_t at = s->last_at < s->count ? s->last_at - entries[s->last_at]->disk_id + disk_id : s->count;

    if (at >= s->count || entries[at]->node != n || entries[at]->disk_id != disk_id)
        at = position(s, DISKS_BY_URL, n, disk_id);
    s->last_at = at;
    return at;
}

struct disk_entry *disk_index_add(struct disk_index *s, struct data_node *n, uint32_t disk_id, struct topo_volume *v)
{
    uint32_t at = position_by_url(s, n, disk_id);
    struct disk_entry *disk_entry = at < s->count ? s->sorted[DISKS_BY_URL][at] : NULL;

    if (disk_entry == NULL || disk_entry->node != n || disk_entry->disk_id != disk_id)
        disk_entry = open_disk_entry(s, n, disk_id);
    if (disk_entry == NULL || !ARRAY_RESERVE(disk_entry->volumes, disk_entry->cap, disk_entry->count + 1))
        return NULL;
    disk_entry->left = 0;
    disk_entry->look_at = disk_entry->count;
    disk_entry->volumes[disk_entry->count++] = v;
    return disk_entry;
}

struct topo_volume *disk_entry_remove(struct disk_entry *disk_entry, uint32_t index)
{
    CHECK(index < disk_entry->count);
    if (disk_entry->current == disk_entry->volumes[index])
        disk_entry->current = NULL;
    disk_entry->volumes[index] = disk_entry->volumes[--disk_entry->count];
    if (index < disk_entry->count)
        return disk_entry->volumes[index];
    if (disk_entry->count == 0)
        close_disk_entry(disk_entry);
    return NULL;
}

void disk_index_release(struct disk_index *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        free_disk_entry(s->sorted[DISKS_BY_URL][i]);
    for (enum disk_order order = 0; order < DISK_ORDERS; order++)
        free(s->sorted[order]);
    *s = (struct disk_index){0};
}

static struct disk_range range_of(const struct disk_index *s, enum disk_order order, struct bytes name, struct bytes rack)
{
    struct disk_key k = {.order = order, .name = name, .rack = rack};
    uint32_t from = count_before(s, &k, false), to = count_before(s, &k, true);
    bool whole_center = order == DISKS_BY_CENTER_AND_RACK && rack.n == 0;

    if (from == to)
        return (struct disk_range){0};
    return (struct disk_range){&s->sorted[order][from], to - from,
                               &s->sorted[order][from]->turns[whole_center ? DISK_ORDERS : order]};
}

struct disk_range disk_index_range(struct disk_index *s, const struct placement_filter *f)
{
    if (f->data_node.n != 0) {
        struct disk_range r = range_of(s, DISKS_BY_URL, f->data_node, BYTES_NONE);

        return r.count > 0 ? r : range_of(s, DISKS_BY_ID, f->data_node, BYTES_NONE);
    }
    if (f->data_center.n != 0)
        return range_of(s, DISKS_BY_CENTER_AND_RACK, f->data_center, f->rack);
    if (f->rack.n != 0)
        return range_of(s, DISKS_BY_RACK, f->rack, BYTES_NONE);
    return (struct disk_range){s->sorted[DISKS_BY_URL], s->count, &s->turn};
}
