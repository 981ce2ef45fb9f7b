/* A lease is exclusive if its cached directory has the number of the open period, so the end of a period touches none of them. */
#include "gateway/fs/mount/periods.h"

#include "gateway/fs/base/buffering.h"
#include "gateway/fs/mount/vnodes.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define ID_STEP (UINT64_C(1) << FS_TAG_BITS)

/* ---- periods ---- */

uint64_t period_wanted(const struct mount *m)
{
    if (!m->period.is_possible || m->has_stopped_buffering || m->period.state == PERIOD_ENDING)
        return 0;
    return m->period.number;
}

static void open_period(struct mount *m, uint64_t client)
{
    struct period *p = &m->period;

    if (p->client != client)
        p->last_id = 0;
    p->state = PERIOD_OPEN;
    p->client = client;
    p->cache_clears = m->directories.clears;
    p->used_ms = mount_now_ms(m);
}

void period_end(struct mount *m)
{
    if (m->period.state != PERIOD_OPEN)
        return;
    m->period.state = PERIOD_ENDING;
    loop_timer_set(&m->backlog.timer, 0);
}

void period_check(struct mount *m)
{
    const struct period *p = &m->period;

    if (p->cache_clears != m->directories.clears || mount_now_ms(m) - p->used_ms >= FS_PERIOD_IDLE_MS)
        period_end(m);
}

void period_advance(struct mount *m)
{
    struct period *p = &m->period;

    CHECK(p->state == PERIOD_ENDING && backlog_is_empty(m));
    p->number++;
    p->state = PERIOD_CLOSED;
    p->range_count = 0;
    p->reports_opens = false;
}

/* ---- ids ---- */

/* The first id of the range that is above `after`, or 0. */
static uint64_t next_in_range(struct inode_range range, uint64_t after)
{
    if (after < range.first_id)
        return range.first_id;
    uint64_t used = (after - range.first_id) / ID_STEP + 1;

    return used < range.count ? range.first_id + used * ID_STEP : 0;
}

uint64_t period_next_id(const struct mount *m)
{
    const struct period *p = &m->period;
    uint64_t id = 0;

    for (uint32_t i = 0; i < p->range_count && id == 0; i++)
        id = next_in_range(p->ranges[i], p->last_id);
    return id;
}

static bool is_valid_range(struct inode_range range)
{
    return range.first_id > FS_ROOT_ID && range.count != 0 && range.count <= (UINT64_MAX - range.first_id) / ID_STEP;
}

/* A late result may only lack the newest range, which the next one brings again. */
static void take_ids(struct period *p, const Fs__Buffering *buffering)
{
    if (buffering->n_ids == 0)
        return;
    p->range_count = 0;
    for (size_t i = 0; i < buffering->n_ids && p->range_count < ARRAY_LEN(p->ranges); i++) {
        const struct inode_range range = {.first_id = buffering->ids[i]->first_id, .count = buffering->ids[i]->count};

        if (is_valid_range(range) && next_in_range(range, p->last_id) != 0)
            p->ranges[p->range_count++] = range;
    }
}

/* ---- leases ---- */

/* It reads the clock, because the process may have been stopped since the loop has. */
struct cached_directory *period_find_leased(const struct mount *m, uint64_t directory)
{
    if (m->period.state != PERIOD_OPEN || m->period.cache_clears != m->directories.clears)
        return NULL;
    if (directory_cache_lease_ms(&m->directories, directory, 0, clock_mono_ms()) == 0)
        return NULL;
    return directory_cache_find(&m->directories, directory);
}

bool period_covers(const struct mount *m, const struct cached_directory *d)
{
    return d->exclusive_period == m->period.number;
}

/* As with a shared lease, a grant is discarded if a recall has overtaken it. */
static void take_directories(const struct operation *op, const Fs__Result *result)
{
    struct mount *m = op->mount;

    if (result->feed == NULL || result->feed->lease_epoch != m->directories.epoch)
        return;
    for (size_t i = 0; i < result->buffering->n_directories; i++) {
        uint64_t id = result->buffering->directories[i];
        struct cached_directory *d = directory_cache_find(&m->directories, id);
        const struct vnode *v = vnode_find(m, id);

        if (d != NULL && v != NULL && vnode_may_take_lease(m, v, result->feed, op->sent_ms))
            d->exclusive_period = m->period.number;
    }
}

/* ---- results ---- */

static void take_buffering(const struct operation *op, const Fs__Result *result)
{
    struct mount *m = op->mount;
    struct period *p = &m->period;
    const Fs__Buffering *buffering = result->buffering;

    if (buffering == NULL || buffering->period != p->number || op->client != m->client)
        return;
    if (p->state == PERIOD_CLOSED)
        open_period(m, op->client);
    if (p->state != PERIOD_OPEN)
        return;
    p->max_changes = (uint32_t)min_u64(buffering->max_changes, FS_BACKLOG_CHANGES_MAX);
    p->max_bytes = (uint32_t)min_u64(buffering->max_bytes, FS_BACKLOG_BYTES_MAX);
    p->reports_opens |= buffering->reports_opens;
    take_ids(p, buffering);
    take_directories(op, result);
}

/* If the result that has opened the period was lost, the recall is the first that the mount hears of it. */
static void take_recall(const struct operation *op)
{
    struct mount *m = op->mount;

    if (m->period.state == PERIOD_CLOSED && !op->changes && op->client == m->client)
        open_period(m, op->client);
    period_end(m);
}

void period_learn(const struct operation *op, const Fs__Result *result)
{
    struct mount *m = op->mount;
    const Fs__Feed *feed = result->feed;

    if (!m->options.writes_back)
        return;
    m->period.is_possible |= result->format >= FS_FORMAT_3;
    take_buffering(op, result);
    if (feed != NULL && feed->recalled_period >= m->period.number)
        take_recall(op);
    if (feed != NULL && feed->id != m->feed_id)
        period_end(m);
    period_check(m);
}
