/* The lanes of a layout, sorted by place. */
#include "master/topology/lanes.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"

/* A position in one order.  What is left empty is equal to anything. */
struct lane_key {
    enum lane_order order;
    struct bytes name, rack;
    const struct data_node *node;
    uint32_t disk_id; /* with node */
};

static const char *name_in(enum lane_order order, const struct data_node *n)
{
    const char *names[LANE_ORDERS] = {
        [LANES_BY_URL] = n->url, [LANES_BY_ID] = n->id, [LANES_BY_RACK] = n->rack, [LANES_BY_CENTER_AND_RACK] = n->data_center};

    return names[order];
}

static struct lane_key key_of(enum lane_order order, const struct data_node *n, uint32_t disk_id)
{
    return (struct lane_key){order, bytes_str(name_in(order, n)),
                             order == LANES_BY_CENTER_AND_RACK ? bytes_str(n->rack) : BYTES_NONE, n, disk_id};
}

static int compare_name(const char *have, struct bytes want)
{
    size_t n;

    if (want.n == 0)
        return 0;
    n = strlen(have);
    return n != want.n ? (n > want.n) - (n < want.n) : memcmp(have, want.p, n);
}

static int compare(const struct lane *lane, const struct lane_key *k)
{
    int cmp;

    if (lane->node == k->node)
        return (lane->disk_id > k->disk_id) - (lane->disk_id < k->disk_id);
    cmp = compare_name(name_in(k->order, lane->node), k->name);
    if (cmp == 0)
        cmp = compare_name(lane->node->rack, k->rack);
    return cmp == 0 && k->node != NULL ? strcmp(lane->node->url, k->node->url) : cmp;
}

/* How many lanes stand before the key; with_equal: or at it. */
static uint32_t count_before(const struct lanes *s, const struct lane_key *k, bool with_equal)
{
    uint32_t low = 0, high = s->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int cmp = compare(s->sorted[k->order][middle], k);

        if (cmp < 0 || (cmp == 0 && with_equal))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static uint32_t position(const struct lanes *s, enum lane_order order, const struct data_node *n, uint32_t disk_id)
{
    struct lane_key k = key_of(order, n, disk_id);

    return count_before(s, &k, false);
}

static bool grow_set(struct lanes *s)
{
    uint32_t cap = s->cap == 0 ? 2 : s->cap * 2;

    for (enum lane_order order = 0; order < LANE_ORDERS; order++) {
        struct lane **grown = realloc(s->sorted[order], cap * sizeof *grown);

        if (grown == NULL)
            return false;
        s->sorted[order] = grown;
    }
    s->cap = cap;
    return true;
}

static bool grow_lane(struct lane *lane)
{
    uint32_t cap = lane->cap == 0 ? 2 : lane->cap * 2;
    struct topo_volume **grown = realloc(lane->volumes, cap * sizeof *grown);

    if (grown == NULL)
        return false;
    lane->volumes = grown;
    lane->cap = cap;
    return true;
}

static void free_lane(struct lane *lane)
{
    free(lane->volumes);
    free(lane);
}

/* With room for a volume. */
static struct lane *open_lane(struct lanes *s, struct data_node *n, uint32_t disk_id)
{
    struct lane *lane = malloc(sizeof *lane);

    if (lane == NULL)
        return NULL;
    *lane = (struct lane){.set = s, .node = n, .disk_id = disk_id};
    if (!grow_lane(lane) || (s->count == s->cap && !grow_set(s))) {
        free_lane(lane);
        return NULL;
    }
    for (enum lane_order order = 0; order < LANE_ORDERS; order++) {
        uint32_t at = position(s, order, n, disk_id);

        memmove(&s->sorted[order][at + 1], &s->sorted[order][at], (s->count - at) * sizeof *s->sorted[order]);
        s->sorted[order][at] = lane;
    }
    s->count++;
    return lane;
}

static void close_lane(struct lane *lane)
{
    struct lanes *s = lane->set;

    for (enum lane_order order = 0; order < LANE_ORDERS; order++) {
        uint32_t at = position(s, order, lane->node, lane->disk_id);

        CHECK(at < s->count && s->sorted[order][at] == lane);
        memmove(&s->sorted[order][at], &s->sorted[order][at + 1], (s->count - at - 1) * sizeof *s->sorted[order]);
    }
    s->count--;
    free_lane(lane);
}

/* A server names its volumes in a row, so their lanes are near the last one. */
static uint32_t position_by_url(struct lanes *s, const struct data_node *n, uint32_t disk_id)
{
    struct lane *const *lanes = s->sorted[LANES_BY_URL];
    uint32_t at = s->last_at < s->count ? s->last_at - lanes[s->last_at]->disk_id + disk_id : s->count;

    if (at >= s->count || lanes[at]->node != n || lanes[at]->disk_id != disk_id)
        at = position(s, LANES_BY_URL, n, disk_id);
    s->last_at = at;
    return at;
}

struct lane *lanes_add(struct lanes *s, struct data_node *n, uint32_t disk_id, struct topo_volume *v)
{
    uint32_t at = position_by_url(s, n, disk_id);
    struct lane *lane = at < s->count ? s->sorted[LANES_BY_URL][at] : NULL;

    if (lane == NULL || lane->node != n || lane->disk_id != disk_id)
        lane = open_lane(s, n, disk_id);
    if (lane == NULL || (lane->count == lane->cap && !grow_lane(lane)))
        return NULL;
    lane->left = 0;
    lane->look_at = lane->count;
    lane->volumes[lane->count++] = v;
    return lane;
}

struct topo_volume *lane_remove(struct lane *lane, uint32_t index)
{
    CHECK(index < lane->count);
    if (lane->current == lane->volumes[index])
        lane->current = NULL;
    lane->volumes[index] = lane->volumes[--lane->count];
    if (index < lane->count)
        return lane->volumes[index];
    if (lane->count == 0)
        close_lane(lane);
    return NULL;
}

void lanes_release(struct lanes *s)
{
    for (uint32_t i = 0; i < s->count; i++)
        free_lane(s->sorted[LANES_BY_URL][i]);
    for (enum lane_order order = 0; order < LANE_ORDERS; order++)
        free(s->sorted[order]);
    *s = (struct lanes){0};
}

static struct lane_range range_of(const struct lanes *s, enum lane_order order, struct bytes name, struct bytes rack)
{
    struct lane_key k = {.order = order, .name = name, .rack = rack};
    uint32_t from = count_before(s, &k, false), to = count_before(s, &k, true);
    bool whole_center = order == LANES_BY_CENTER_AND_RACK && rack.n == 0;

    if (from == to)
        return (struct lane_range){0};
    return (struct lane_range){&s->sorted[order][from], to - from,
                               &s->sorted[order][from]->turns[whole_center ? LANE_ORDERS : order]};
}

struct lane_range lanes_in(struct lanes *s, const struct place_filter *f)
{
    if (f->data_node.n != 0) {
        struct lane_range r = range_of(s, LANES_BY_URL, f->data_node, BYTES_NONE);

        return r.count > 0 ? r : range_of(s, LANES_BY_ID, f->data_node, BYTES_NONE);
    }
    if (f->data_center.n != 0)
        return range_of(s, LANES_BY_CENTER_AND_RACK, f->data_center, f->rack);
    if (f->rack.n != 0)
        return range_of(s, LANES_BY_RACK, f->rack, BYTES_NONE);
    return (struct lane_range){s->sorted[LANES_BY_URL], s->count, &s->turn};
}
