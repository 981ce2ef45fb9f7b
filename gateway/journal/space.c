/* Keeps track of the store's free space.  The masters report an estimate.  A journal finds out when a full store has space again by
 * writing a tiny needle to each of the two collections without the reserve. */
#include "gateway/journal/space.h"

#include <stdlib.h>

#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/space_floor.h"

/* The pause between probes is a fraction of the time for which the store has been full.  Cleaning often makes room in a moment. */
#define PROBE_PAUSE_DIVISOR 8u
#define PROBE_PAUSE_MIN_MS 25u
#define PROBE_PAUSE_MAX_MS 250u
#define TAIL_DISK_DIVISOR 128u /* so that the copy of a tail fits in the reserve of the smallest disk */

bool journal_is_full(const struct journal *j)
{
    return j->writer.is_full;
}

void space_update(struct journal *j, const struct journal_space *space)
{
    if (space->smallest_disk_bytes == 0)
        return;
    j->space.reported = *space;
    ssd_update_pause(j);
}

struct space_state journal_space_state(const struct journal *j)
{
    struct space_state state = space_state_of(&j->space.reported);

    if (j->writer.is_full)
        state.room_bytes = 0;
    return state;
}

uint64_t journal_room_bytes(const struct journal *j)
{
    return journal_space_state(j).room_bytes;
}

struct pin_watches journal_pin_watches(const struct journal *j)
{
    const struct journal_pins *pins = &j->root.pins;
    struct pin_watches watches = j->space.pins;
    uint64_t now_s = loop_wall_s(j->client->objects->loop);

    if (pins->count == 0)
        return (struct pin_watches){0};
    pin_watch_update(&watches.oldest, pins->v[0].checkpoint, journal_room_bytes(j));
    pin_watch_update(&watches.newest, pins->v[pins->count - 1].checkpoint, journal_room_bytes(j));
    watches.oldest_age_s = now_s - min_u64(now_s, pins->v[0].created_s);
    return watches;
}

uint64_t journal_margin_bytes(const struct journal *j)
{
    return space_margin_bytes(j->space.reported.smallest_disk_bytes);
}

uint64_t journal_tail_limit_bytes(const struct journal *j)
{
    uint64_t disk_bytes = j->space.reported.smallest_disk_bytes;

    return disk_bytes != 0 ? min_u64(max_u64(disk_bytes / TAIL_DISK_DIVISOR, TAIL_BYTES_MIN), TAIL_BYTES) : TAIL_BYTES;
}

bool journal_tail_is_long(const struct journal *j)
{
    return j->appends.last_bytes - j->appends.covered_bytes >= 2 * journal_tail_limit_bytes(j);
}

static void on_abandoned(struct writer_put *p, const struct fid *fid)
{
    journal_discard_now(CONTAINER_OF(p, struct journal, space.put), fid, false);
}

static void on_probed(struct writer_put *p, int rc)
{
    struct journal *j = CONTAINER_OF(p, struct journal, space.put);
    uint64_t now_ms = journal_now_ms(j), pause_ms = (now_ms - j->space.full_since_ms) / PROBE_PAUSE_DIVISOR;

    if (rc == 0)
        journal_discard_now(j, &p->fid, false);
    if (rc == 0 && p->is_data) {
        j->writer.is_full = false;
        j->space.full_since_ms = 0;
        j->has_progress = true;
    }
    p->is_data = rc == 0 && !p->is_data;
    j->space.next_ms = p->is_data ? 0 : now_ms + min_u64(max_u64(pause_ms, PROBE_PAUSE_MIN_MS), PROBE_PAUSE_MAX_MS);
    journal_wake(j);
}

/* An idle map has no write that could be rejected, but its user must learn of a full store to give up its trash. */
static bool may_be_full(const struct journal *j)
{
    return j->writer.is_full || (journal_kind_is_map(j->root.kind) && journal_room_bytes(j) == 0);
}

void space_step(struct journal *j)
{
    struct space_probe *s = &j->space;

    s->pins = journal_pin_watches(j);
    if (!may_be_full(j))
        return;
    if (j->writer.is_full && s->full_since_ms == 0) {
        s->full_since_ms = journal_now_ms(j);
        j->has_progress = true;
    }
    if (j->phase != PHASE_SERVING || j->goal != GOAL_SERVE || s->put.is_running || !journal_time_has_come(j, s->next_ms))
        return;
    char *needle = malloc(JOURNAL_HEADER_BYTES);
    if (needle == NULL) {
        journal_allocated(j, DFS_ENOMEM);
        return;
    }
    journal_header_encode(&(struct journal_header){.kind = JOURNAL_PROBE, .journal_id = j->reg.id, .epoch = j->reg.epoch}, NULL, 0,
                          needle);
    s->put.needle = bytes_of(needle, JOURNAL_HEADER_BYTES);
    s->put.avoids_reserve = s->put.fails_without_servers = true;
    s->put.patience_ms = 1;
    s->put.abandoned = on_abandoned;
    s->put.done = on_probed;
    writer_put_start(&j->writer, &s->put);
}
