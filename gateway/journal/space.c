/* Keeps track of the store's free space.  The masters report an estimate.  A journal finds out when a full store has space again by
 * writing a tiny needle to each of the two collections without the reserve. */
#include "gateway/journal/space.h"

#include <stdlib.h>

#include "gateway/journal/pin_scope.h"
#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/cluster/space_floor.h"

/* The pause between probes is a fraction of the time for which the store has been full.  Cleaning often makes room in a moment. */
#define PROBE_PAUSE_DIVISOR 8u
#define PROBE_PAUSE_MIN_MS 25u
#define PROBE_PAUSE_MAX_MS 250u
#define TAIL_DISK_DIVISOR 128u /* so that the copy of a tail fits in the reserve of the smallest disk */
#define SAMPLE_MS 250u

bool journal_is_full(const struct journal *j)
{
    return j->writer.is_full;
}

bool journal_stays_full(const struct journal *j)
{
    return j->writer.stays_full;
}

/* While the room of the data collection is unknown, its last report stays. */
void space_update(struct journal *j, const struct journal_space *space)
{
    if (space->s3.smallest_disk_bytes != 0)
        j->space.reported.s3 = space->s3;
    if (space->fs.smallest_disk_bytes != 0)
        j->space.reported.fs = space->fs;
    if (space->smallest_disk_bytes == 0)
        return;
    j->space.reported = *space;
    j->writer.expects_servers = space->expects_servers;
    j->space.next_sample_ms = 0;
    ssd_update_pause(j);
}

/* A room that the masters have not reported counts as unlimited. */
static struct collection_room reported_room(const struct journal *j)
{
    const struct journal_space *space = &j->space.reported;
    const struct collection_room *room = &space->data;

    if (journal_kind_is_map(j->root.kind))
        room = j->root.kind == JOURNAL_KIND_FS ? &space->fs : &space->s3;
    if (room->smallest_disk_bytes != 0)
        return *room;
    return (struct collection_room){.free_bytes = UINT64_MAX,
                                    .room_bytes = UINT64_MAX,
                                    .usable_bytes = UINT64_MAX,
                                    .smallest_disk_bytes = space->smallest_disk_bytes};
}

/* No content can be stored without its metadata. */
static struct collection_room unless_full(const struct journal *j, struct collection_room room)
{
    if (j->writer.stays_full) {
        room.free_bytes = 0;
        room.room_bytes = 0;
        room.usable_bytes = 0;
    }
    return room;
}

static struct collection_room base_room(const struct journal *j)
{
    return unless_full(j, reported_room(j));
}

struct collection_room journal_room_in(struct journal *j, const char *collection)
{
    struct collection_room room;

    if (collection == NULL || collection[0] == '\0')
        return base_room(j);
    if (room_watch_get(&j->space.watch, collection, journal_now_ms(j), &room)) {
        j->lease.next_ms = 0;
        journal_wake(j);
    }
    return unless_full(j, room);
}

bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited)
{
    struct collection_room room = base_room(j);

    return journal_may_defragment_in(j, &room, live_bytes, is_inherited);
}

bool journal_may_defragment_in(const struct journal *j, const struct collection_room *room, uint64_t live_bytes, bool is_inherited)
{
    struct space_state space = space_state_of_room(*room);
    uint64_t margin_bytes = space_margin_bytes(room->smallest_disk_bytes);
    enum space_level level = space_level_of(space);

    if (level == SPACE_SCARCE || space.room_bytes <= margin_bytes + journal_tail_limit_bytes(j))
        return false;
    if (!is_inherited && journal_pin_count(j) == 0)
        return true;
    return level == SPACE_AMPLE && space.room_bytes > live_bytes;
}

struct space_state journal_space_state(const struct journal *j)
{
    return space_state_of_room(base_room(j));
}

struct space_state journal_data_space(const struct journal *j)
{
    return space_state_of(&j->space.reported);
}

const char *journal_content_collection(const struct journal *j)
{
    return JOURNAL_CONTENT_COLLECTION(j->writer.collections, j->root.kind);
}

const struct object_client *journal_objects(const struct journal *j)
{
    return j->client->objects;
}

struct space_state journal_earlier_space(const struct journal *j)
{
    if (j->space.reported.earlier.smallest_disk_bytes == 0)
        return (struct space_state){.room_bytes = UINT64_MAX};
    return space_state_of_room(j->space.reported.earlier);
}

uint64_t journal_earlier_through(const struct journal *j)
{
    return j->root.earlier_through;
}

uint64_t journal_room_bytes(const struct journal *j)
{
    return journal_space_state(j).room_bytes;
}

uint64_t journal_margin_bytes(const struct journal *j)
{
    return space_margin_bytes(reported_room(j).smallest_disk_bytes);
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

/* ---- the budget for pinned needles ---- */

/* Returns false if memory has run out. */
static bool pass_on_pins(struct journal *j, struct pin_budget *budget)
{
    const struct journal_pins *pins = &j->root.pins;
    struct budget_pin *list = calloc(pins->count + 1, sizeof *list);

    if (list == NULL) {
        journal_allocated(j, DFS_ENOMEM);
        return false;
    }
    for (uint32_t i = 0; i < pins->count; i++) {
        const struct journal_pin *pin = &pins->v[i];

        list[i].checkpoint = pin->checkpoint;
        list[i].name_hash = crc32c(0, pin->name, strlen(pin->name));
        list[i].created_s = pin->created_s;
        if (pin_is_snapshot(pin->name))
            list[i].series = pin_scope(pin->name) + 1;
    }
    pin_budget_set_pins(budget, &list, pins->count);
    return true;
}

static void observe_room(const struct journal *j, struct collection_room room, struct pin_budget *budget)
{
    struct space_sample sample = {.space = space_state_of_room(room),
                                  .unusable_bytes = room.room_bytes - min_u64(room.room_bytes, room.usable_bytes),
                                  .lendable_bytes = room.cleaning_bytes,
                                  .pinned_bytes = j->root.usage.pinned_bytes,
                                  .now_ms = journal_now_ms(j),
                                  .wall_s = loop_wall_s(j->client->objects->loop)};

    pin_budget_observe(budget, &sample);
}

static void update_budget(struct journal *j)
{
    j->space.next_sample_ms = journal_now_ms(j) + SAMPLE_MS;
    observe_room(j, base_room(j), &j->space.budget);
    if (!j->space.has_current_pins)
        j->space.has_current_pins = pass_on_pins(j, &j->space.budget);
}

static struct pin_terms sparing_all(const struct journal *j)
{
    const struct journal_pins *pins = &j->root.pins;
    uint64_t newest = pins->count > 0 ? pins->v[pins->count - 1].checkpoint : 0;

    return (struct pin_terms){.newest = newest, .spared_through = newest};
}

/* Until the budget has seen a change of the pins, all of them are spared. */
struct pin_terms journal_pin_terms(const struct journal *j)
{
    return j->space.has_current_pins ? j->space.budget.terms : sparing_all(j);
}

struct pin_terms journal_observe_collection(struct journal *j, struct collection_room room, struct collection_budget *b)
{
    uint64_t pin_changes = j->space.pin_changes + 1; /* a new budget has none of the pins */

    if (room.smallest_disk_bytes == 0)
        return sparing_all(j);
    observe_room(j, room, &b->budget);
    if (b->pin_changes != pin_changes && !pass_on_pins(j, &b->budget))
        return sparing_all(j);
    b->pin_changes = pin_changes;
    return b->budget.terms;
}

void journal_note_pinned_copy(struct journal *j, uint64_t bytes, uint64_t own_bytes)
{
    pin_budget_spend(&j->space.budget, bytes, own_bytes);
}

void journal_assume_full(struct journal *j, uint64_t since_s)
{
    update_budget(j);
    pin_budget_assume_full(&j->space.budget, since_s);
}

/* ---- probes ---- */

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
        j->writer.stays_full = false;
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
    const struct journal_space *space = &j->space.reported;
    bool is_log_full = space->log.smallest_disk_bytes != 0 && space->log.room_bytes == 0;
    bool is_data_full = space_state_of(space).room_bytes == 0;

    return j->writer.is_full || (journal_kind_is_map(j->root.kind) && (is_log_full || is_data_full));
}

void space_step(struct journal *j)
{
    struct space_probe *s = &j->space;

    if (j->phase == PHASE_SERVING && (!s->has_current_pins || journal_now_ms(j) >= s->next_sample_ms))
        update_budget(j);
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
