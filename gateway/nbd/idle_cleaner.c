/* Goes through the registers in rounds.  They show each disk's live and stored bytes, and the same response has the free space. */
#include "gateway/nbd/idle_cleaner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/plans.h"
#include "gateway/journal/space.h"
#include "gateway/nbd/disk_rooms.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/earlier_collections.h"
#include "net/cluster/pin_budget.h"
#include "net/sys/log.h"

/* A round costs a group of masters a write to their log, so the next one waits until fast writers could have filled the store. */
#define ROUND_MS            3000u
#define ROUND_MAX_MS        60000u
#define FILL_BYTES_PER_MS   (4u << 20)
#define POLL_MS             100u
#define PATIENCE_MS         60000u /* for the opening, and for the closing */
#define VISIT_MS            4000u
#define WASTE_MIN_BYTES     (2u << 20)
#define SKIP_AFTER_ERROR_MS 30000u
#define SKIP_MS             600000u
#define SHORTAGE_MS         15000u /* before the trash is purged, because the masters' estimate omits a server that restarts */
#define OVERDUE_S           300u   /* a holder that owes a snapshot for so long may have died */

/* A disk whose last visit found nothing to clean, as when snapshots keep its segments. */
struct skipped_disk {
    uint64_t id, stored_bytes, until_ms;
    uint64_t room_bytes; /* the least among its collections */
    uint32_t pins;
    bool has_failed; /* so it is not visited for its plan either */
};

struct idle_cleaner {
    const struct exports *exports;
    struct trash_sweeper *sweeper;
    struct journal_client client;
    struct loop_timer timer;
    bool is_stopping;

    struct register_call call;
    struct journal_register page[REGISTER_PAGE_MAX];
    uint32_t next;    /* in the page */
    uint64_t last_id; /* of the registers that this round has passed */
    bool is_page_last, has_cleaned;
    struct disk_rooms rooms;
    uint64_t least_room_bytes; /* of the collections whose disks this round has passed */
    uint64_t cleaned_ms;       /* the end of the last visit that has copied something */
    uint64_t next_drop_ms;     /* before then, no plan gives up a snapshot, because freed space shows only later */

    struct vdisk *disk;
    bool is_open, is_closing;
    bool is_finished; /* the disk had no more to clean */
    bool drops;       /* the visit lets the disk's plan give up a snapshot */
    uint64_t deadline_ms;

    struct skipped_disk *skipped;
    uint32_t skipped_count, skipped_cap;
};

static uint64_t now_ms(const struct idle_cleaner *ic)
{
    return loop_now_ms(ic->exports->loop);
}

static struct disk_room room_of(struct idle_cleaner *ic, const struct journal_register *reg)
{
    return disk_rooms_get(&ic->rooms, reg->collection, now_ms(ic));
}

static uint64_t least_room_of(struct idle_cleaner *ic, const struct journal_register *reg)
{
    uint64_t room_bytes = UINT64_MAX;

    DISK_COLLECTIONS_EACH (c, reg, ic->call.collections.data)
        room_bytes = min_u64(room_bytes, disk_rooms_get(&ic->rooms, c.name, now_ms(ic)).state.room_bytes);
    return room_bytes;
}

/* ---- choosing a disk ---- */

/* Another gateway that is silent may only be cut off, and would lose its guests.  This one knows whether it serves the disk.
 * The page may be old, so start_visit() takes the disk only if nobody has taken it since. */
static bool is_unused(const struct idle_cleaner *ic, const struct journal_register *reg)
{
    return !disk_loops_have_disk(ic->exports->loops, reg->id) &&
           (reg->holder == 0 || reg->holder == ic->exports->client->holder || holder_is_cleaner(reg->address));
}

/* This anticipates the rule of the disk's cleaner.  The live bytes of a clone include its parent's, so its waste is unknown. */
static bool wastes_needed_space(const struct journal_usage *usage, struct space_state state)
{
    uint64_t waste_bytes = usage->stored_bytes - (usage->live_bytes <= usage->stored_bytes ? usage->live_bytes : 0);

    if (space_level_of(state) == SPACE_AMPLE && state.awaited_bytes == 0)
        return false;
    uint64_t allowed_bytes = (uint64_t)((double)state.room_bytes * space_waste_per_room(state, usage->stored_bytes));

    return waste_bytes > max_u64(allowed_bytes, usage->stored_bytes / SPACE_DEAD_DIVISOR_MAX) + WASTE_MIN_BYTES;
}

static bool needs_cleaning(struct idle_cleaner *ic, const struct journal_register *reg)
{
    DISK_COLLECTIONS_EACH (c, reg, ic->call.collections.data)
        if (wastes_needed_space(&reg->usage, disk_rooms_get(&ic->rooms, c.name, now_ms(ic)).state))
            return true;
    return false;
}

static bool is_short(const struct idle_cleaner *ic, struct disk_room room)
{
    return room.short_since_ms != 0 && now_ms(ic) >= room.short_since_ms + SHORTAGE_MS;
}

static bool needs_drop(struct idle_cleaner *ic, const struct journal_register *reg)
{
    return reg->plans.drops_when_full && now_ms(ic) >= ic->next_drop_ms && is_short(ic, room_of(ic, reg)) &&
           journal_kept_bytes(reg->kind, &reg->usage) >= PLAN_KEPT_BYTES_MIN;
}

static bool is_skipped(struct idle_cleaner *ic, const struct journal_register *reg, bool is_for_plan)
{
    uint64_t room_bytes = least_room_of(ic, reg);

    for (uint32_t i = ic->skipped_count; i-- > 0;) {
        struct skipped_disk *s = &ic->skipped[i];
        bool has_changed = s->stored_bytes != reg->usage.stored_bytes || s->pins != reg->usage.pins;
        bool has_less_room = room_bytes < s->room_bytes / 2;

        if (now_ms(ic) >= s->until_ms || (s->id == reg->id && (has_changed || has_less_room)))
            *s = ic->skipped[--ic->skipped_count];
        else if (s->id == reg->id && (s->has_failed || !is_for_plan))
            return true;
    }
    return false;
}

/* The opening waits for the lease of a silent holder, as that of `dfs nbd snapshot` does, and fails if the holder is alive. */
static bool needs_visit(struct idle_cleaner *ic, const struct journal_register *reg)
{
    uint64_t now_s = loop_wall_s(ic->exports->loop);
    bool is_due = plan_summary_needs_review(&reg->plans, now_s);

    if (reg->kind != JOURNAL_KIND_DISK || reg->name[0] == '\0')
        return false;
    if (is_due && plan_summary_overdue_s(&reg->plans, now_s) >= OVERDUE_S)
        return !disk_loops_have_disk(ic->exports->loops, reg->id) && !is_skipped(ic, reg, true);
    if (is_due)
        return is_unused(ic, reg) && !is_skipped(ic, reg, true);
    return (needs_cleaning(ic, reg) || needs_drop(ic, reg)) && is_unused(ic, reg) && !is_skipped(ic, reg, needs_drop(ic, reg));
}

static void skip(struct idle_cleaner *ic, const struct journal_register *reg, uint32_t ms, bool has_failed)
{
    if (ARRAY_RESERVE(ic->skipped, ic->skipped_cap, ic->skipped_count + 1ull))
        ic->skipped[ic->skipped_count++] = (struct skipped_disk){.id = reg->id,
                                                                 .stored_bytes = reg->usage.stored_bytes,
                                                                 .until_ms = now_ms(ic) + ms,
                                                                 .room_bytes = least_room_of(ic, reg),
                                                                 .pins = reg->usage.pins,
                                                                 .has_failed = has_failed};
}

/* The register does not show that a pin was replaced, which in a full store permits a loan from the reserve.  So such a
 * disk is visited again, ever more rarely. */
static uint32_t finished_skip_ms(struct idle_cleaner *ic, const struct journal_register *reg)
{
    uint64_t full_since_ms = room_of(ic, reg).full_since_ms;

    if (full_since_ms == 0 || reg->usage.pins == 0)
        return SKIP_MS;
    return (uint32_t)min_u64(ROUND_MS + (now_ms(ic) - full_since_ms) / 4, SKIP_MS);
}

/* ---- a visit ---- */

/* For vdisk_options.  It is 0 while the masters' figures may lack the effect of an earlier visit. */
static uint64_t full_since_s(struct idle_cleaner *ic, const struct journal_register *reg)
{
    uint64_t full_since_ms = room_of(ic, reg).full_since_ms;
    uint64_t full_ms = now_ms(ic) - full_since_ms;
    bool has_just_cleaned = ic->cleaned_ms != 0 && now_ms(ic) < ic->cleaned_ms + PIN_BUDGET_LAG_MS;

    if (full_since_ms == 0 || full_ms < PIN_BUDGET_SETTLE_MS || has_just_cleaned)
        return 0;
    return loop_wall_s(ic->exports->loop) - (full_ms + ROUND_MS) / 1000;
}

static void on_opened(void *arg)
{
    struct idle_cleaner *ic = arg;

    ic->is_open = true;
    ic->deadline_ms = now_ms(ic) + VISIT_MS;
    if (ic->drops) {
        journal_plans_assume_shortage(vdisk_journal(ic->disk));
        ic->next_drop_ms = now_ms(ic) + PIN_BUDGET_LAG_MS;
    }
}

static void end_visit(void *arg)
{
    struct idle_cleaner *ic = arg;

    ic->is_closing = true;
    ic->deadline_ms = now_ms(ic) + PATIENCE_MS;
    vdisk_close(ic->disk);
}

static void on_release_requested(void *arg, bool)
{
    end_visit(arg);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct idle_cleaner *ic = arg;
    const struct journal_register *reg = &ic->page[ic->next - 1];
    bool is_taken = rc == DFS_EBUSY || rc == DFS_ESTALE;

    if (rc != 0 && !is_taken && !ic->is_stopping)
        log_warning("cannot open the unused disk '%s': %s", reg->name, error);
    if (rc == 0 && vdisk_has_cleaned(ic->disk)) {
        ic->has_cleaned = true;
        ic->cleaned_ms = now_ms(ic);
    } else if (!is_taken) {
        skip(ic, reg, rc == 0 && ic->is_finished ? finished_skip_ms(ic, reg) : SKIP_AFTER_ERROR_MS, rc != 0);
    } else if (!is_unused(ic, reg)) {
        skip(ic, reg, SKIP_MS, true);
    }
    ic->disk = NULL;
}

static void start_visit(struct idle_cleaner *ic, const struct journal_register *reg)
{
    const struct vdisk_options options = {
        .client = &ic->client,
        .journal = {.name = reg->name, .id = reg->id, .next_epoch = reg->epoch + 1},
        .spares_pinned = true,
        .full_since_s = full_since_s(ic, reg),
        .arg = ic,
        .opened = on_opened,
        .release_requested = on_release_requested,
        .closed = on_closed,
    };

    if (needs_cleaning(ic, reg))
        log_info("cleaning the unused disk '%s', because the cluster is low on space", reg->name);
    ic->is_open = ic->is_closing = ic->is_finished = false;
    ic->drops = needs_drop(ic, reg);
    ic->deadline_ms = now_ms(ic) + PATIENCE_MS + reg->lease_ms;
    if (vdisk_open(&options, &ic->disk) != 0)
        skip(ic, reg, SKIP_AFTER_ERROR_MS, true);
}

static bool is_running_plan(const struct idle_cleaner *ic)
{
    const struct journal *journal = vdisk_journal(ic->disk);

    return journal != NULL && journal_plans_are_busy(journal);
}

static void continue_visit(struct idle_cleaner *ic)
{
    bool is_late = now_ms(ic) >= ic->deadline_ms;

    if (ic->is_open && !ic->is_closing)
        ic->is_finished = !vdisk_is_cleaning(ic->disk) && !is_running_plan(ic);
    if (!ic->is_closing && (ic->is_finished || (ic->is_open && is_late) || disk_loops_have_disk(ic->exports->loops, ic->last_id)))
        end_visit(ic);
    else if (is_late)
        vdisk_abort(ic->disk);
}

/* ---- a round ---- */

static void make_room_for(struct idle_cleaner *ic, const struct journal_register *reg)
{
    DISK_COLLECTIONS_EACH (c, reg, ic->call.collections.data) {
        struct disk_room room = disk_rooms_get(&ic->rooms, c.name, now_ms(ic));
        bool is_present = c.name == reg->collection;

        /* The next round asks for a room that is awaited, and must come soon. */
        ic->least_room_bytes = min_u64(ic->least_room_bytes, room.is_awaited ? 0 : room.state.room_bytes);
        if (is_short(ic, room) || (is_present && disk_loops_is_full(ic->exports->loops, reg->id)))
            trash_sweeper_make_room(ic->sweeper, c.name);
    }
}

static void on_page(struct register_call *call, int rc)
{
    struct idle_cleaner *ic = call->arg;

    if (rc == 0) {
        disk_rooms_update(&ic->rooms, &call->space, &call->rooms, now_ms(ic));
    } else {
        disk_rooms_forget_shortages(&ic->rooms);
        call->page_count = 0;
    }
    for (uint32_t i = 0; i < call->page_count; i++)
        if (ic->page[i].kind == JOURNAL_KIND_DISK)
            make_room_for(ic, &ic->page[i]);
    ic->is_page_last = call->page_count < REGISTER_PAGE_MAX;
    loop_timer_set(&ic->timer, 0);
}

static void read_page(struct idle_cleaner *ic)
{
    const struct object_client *objects = ic->client.objects;

    ic->next = 0;
    ic->call = (struct register_call){.op = REGISTER_LIST, .reg.id = ic->last_id, .page = ic->page, .arg = ic, .done = on_page};
    ic->call.is_poll = true;
    disk_rooms_choose(&ic->rooms, now_ms(ic), &ic->call.rooms);
    /* The gateway opens its client only when the masters' names resolve. */
    int rc = objects->masters != NULL ? register_call_start(objects, &ic->call) : DFS_EUNAVAILABLE;
    if (rc != 0)
        on_page(&ic->call, rc);
}

static void step(void *arg)
{
    struct idle_cleaner *ic = arg;

    if (ic->disk != NULL)
        continue_visit(ic);
    while (ic->disk == NULL && ic->next < ic->call.page_count) {
        const struct journal_register *reg = &ic->page[ic->next++];

        ic->last_id = reg->id;
        if (needs_visit(ic, reg))
            start_visit(ic, reg);
    }
    if (ic->disk != NULL) {
        loop_timer_set(&ic->timer, POLL_MS);
    } else if (!ic->is_page_last) {
        read_page(ic);
    } else {
        uint64_t fill_ms = min_u64(ic->least_room_bytes, ic->call.space.room_bytes) / FILL_BYTES_PER_MS;

        loop_timer_set(&ic->timer, ic->has_cleaned ? ROUND_MS / 3 : max_u64(ROUND_MS, min_u64(fill_ms, ROUND_MAX_MS)));
        ic->last_id = 0;
        ic->least_room_bytes = UINT64_MAX;
        ic->is_page_last = ic->has_cleaned = false;
    }
}

int idle_cleaner_new(const struct exports *exports, struct trash_sweeper *sweeper, struct idle_cleaner **out)
{
    struct idle_cleaner *ic = calloc(1, sizeof *ic);

    if (ic == NULL)
        return DFS_ENOMEM;
    ic->exports = exports;
    ic->sweeper = sweeper;
    ic->least_room_bytes = UINT64_MAX;
    ic->client = cleaner_client(exports->client);
    loop_timer_init(&ic->timer, exports->loop, step, ic);
    loop_timer_set(&ic->timer, ROUND_MS);
    *out = ic;
    return 0;
}

void idle_cleaner_stop(struct idle_cleaner *ic, bool aborts)
{
    ic->is_stopping = true;
    loop_timer_cancel(&ic->timer);
    register_call_cancel(&ic->call);
    if (ic->disk != NULL && ic->is_open && !aborts)
        vdisk_close(ic->disk);
    else if (ic->disk != NULL)
        vdisk_abort(ic->disk);
}

bool idle_cleaner_is_busy(const struct idle_cleaner *ic)
{
    return ic->disk != NULL;
}

void idle_cleaner_free(struct idle_cleaner *ic)
{
    if (ic == NULL)
        return;
    CHECK(ic->disk == NULL);
    loop_timer_release(&ic->timer);
    disk_rooms_release(&ic->rooms);
    free(ic->skipped);
    free(ic);
}
