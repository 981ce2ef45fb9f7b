/* A sweep lists the registers, reads the roots that have pins, and then releases what is due, the oldest first.  Any number of
 * gateways may sweep at once, because an undo pin's name is never used again. */
#include "gateway/nbd/trash_sweeper.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/backup_pin.h"
#include "gateway/journal/pin_change.h"
#include "gateway/journal/root_ops.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/nbd/pinned_data.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/cluster/earlier_collections.h"
#include "net/sys/await.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define DAY_MS         86400000.0
#define PAUSE_MIN_MS   5000u /* by then the masters know of the space that the last sweep has freed */
#define PAUSE_MAX_MS   3600000u
#define FIRST_PAUSE_MS 60000u
#define PATIENCE_MS    3600000u /* for one release */
#define REGISTERS_MANY 6144u    /* three quarters of what the masters accept; the trash is purged beyond them */
#define SHORT_MAX      16u      /* collections for which one sweep makes room */
#define LOOKUP_POLL_MS 100u

/* Whether releasing an entry frees a collection that is short of space. */
enum benefit {
    BENEFIT_NONE,
    BENEFIT_UNKNOWN, /* its disk has used such a collection, but also one that has room */
    BENEFIT_CERTAIN,
};

/* An undo pin, or with the time 0 the leftover of a command, such as a backup's expired pin. */
struct entry {
    uint64_t id, created_s;
    uint64_t import_epoch; /* one more than that of an unfinished import; otherwise 0 */
    char disk[JOURNAL_NAME_MAX], pin[JOURNAL_NAME_MAX];
    enum benefit benefit;
};

struct trash_sweeper {
    struct journal_client client;
    uint64_t keep_ms;
    struct fiber fiber;
    struct sync_wait pause; /* a shortage ends it */
    bool is_sweeping;
    uint64_t ended_ms;
    char short_collections[SHORT_MAX][JOURNAL_NAME_MAX]; /* of the next or the running sweep */
    uint32_t short_count;
    uint32_t surplus_left;            /* of the entries that go early, whatever their collection, because registers are many */
    uint32_t early_count, early_left; /* of the entries that a sweep releases before their time */

    struct journal_collections collections;
    struct collection_volumes *volumes[SHORT_MAX]; /* of each of short_collections, or NULL */
    struct entry *entries;
    uint32_t count, cap;

    /* The removal of an import may outlast the fiber. */
    struct vdisk *import;
    struct sync_wait import_removal;
    char import_error[JOURNAL_ERROR_MAX];
};

static struct loop *loop_of(const struct trash_sweeper *s)
{
    return s->client.objects->loop;
}

static uint64_t now_ms(const struct trash_sweeper *s)
{
    return loop_now_ms(loop_of(s));
}

static uint64_t pause_ms(const struct trash_sweeper *s)
{
    return min_u64(max_u64(s->keep_ms / 4, PAUSE_MIN_MS), PAUSE_MAX_MS);
}

/* ---- locating the data of an entry ---- */

static enum membership test_short_collections(struct trash_sweeper *s, const struct pinned_data *pinned)
{
    enum membership result = MEMBERSHIP_OUTSIDE;

    for (uint32_t i = 0; i < s->short_count && result != MEMBERSHIP_INSIDE; i++) {
        const char *name = s->short_collections[i];

        if (s->volumes[i] == NULL)
            s->volumes[i] = collection_volumes_new(s->client.objects, name[0] != '\0' ? name : s->collections.data);
        enum membership membership = s->volumes[i] != NULL ? pinned_data_test(pinned, s->volumes[i]) : MEMBERSHIP_OUTSIDE;

        if (membership != MEMBERSHIP_OUTSIDE)
            result = membership;
    }
    return result;
}

static bool is_asking(const struct trash_sweeper *s)
{
    for (uint32_t i = 0; i < s->short_count; i++)
        if (s->volumes[i] != NULL && collection_volumes_is_asking(s->volumes[i]))
            return true;
    return false;
}

/* A volume that is still unknown after one round of questions is offline, and nothing could be freed in it now. */
static enum benefit locate(struct trash_sweeper *s, const struct entry *e)
{
    struct pinned_data pinned = {.journal_id = e->id, .pin = e->pin};
    int rc = pinned_data_read(s->client.objects, &pinned);
    enum membership membership = rc == 0 ? test_short_collections(s, &pinned) : MEMBERSHIP_OUTSIDE;

    if (membership == MEMBERSHIP_UNKNOWN) {
        do
            rc = await_sleep(loop_of(s), LOOKUP_POLL_MS);
        while (rc == 0 && is_asking(s));
        if (rc == 0)
            membership = test_short_collections(s, &pinned);
    }
    pinned_data_release(&pinned);
    return membership == MEMBERSHIP_INSIDE ? BENEFIT_CERTAIN : BENEFIT_NONE;
}

/* ---- releasing ---- */

static void warn_of_failure(const struct entry *e, int rc, const char *error)
{
    if (rc != 0 && rc != DFS_EBUSY && rc != DFS_ESTALE && rc != DFS_ENOTFOUND && !fiber_is_cancelled())
        log_warning("cannot empty the trash of disk '%s': %s", e->disk, error[0] != '\0' ? error : dfs_err_text(rc));
}

static void on_import_removed(void *arg, int rc, const char *error)
{
    struct trash_sweeper *s = arg;

    s->import = NULL;
    snprintf(s->import_error, sizeof s->import_error, "%s", rc != 0 ? error : "");
    sync_finish(&s->import_removal, rc);
}

static void remove_import(struct trash_sweeper *s, const struct entry *e)
{
    const struct vdisk_options removal = {.client = &s->client,
                                          .journal = {.name = e->disk, .id = e->id, .next_epoch = e->import_epoch},
                                          .removes = true,
                                          .arg = s,
                                          .closed = on_import_removed};

    s->import_removal = (struct sync_wait){0};
    if (vdisk_open(&removal, &s->import) != 0)
        return;
    if (!await_for(loop_of(s), &s->import_removal, PATIENCE_MS))
        vdisk_abort(s->import);
    warn_of_failure(e, await_result(loop_of(s), &s->import_removal, 0), s->import_error);
}

static void unpin(struct trash_sweeper *s, const struct entry *e)
{
    struct pin_change change = {.journal_id = e->id, .request = {.kind = JOURNAL_REQUEST_UNPIN}};

    memcpy(change.request.name, e->pin, sizeof e->pin);
    warn_of_failure(e, pin_change_await(&s->client, &change, PATIENCE_MS), change.error);
}

static bool has_expired(struct trash_sweeper *s, const struct entry *e)
{
    uint64_t now_ms = cluster_clock_expiry_for_ns(s->keep_ms * NS_PER_MS) / NS_PER_MS;

    return now_ms >= s->keep_ms && e->created_s <= (now_ms - s->keep_ms) / 1000;
}

/* Returns whether the entry may go before its time, and counts it. */
static bool admit_early(struct trash_sweeper *s, const struct entry *e)
{
    uint32_t *left = e->benefit == BENEFIT_CERTAIN && s->early_left > 0 ? &s->early_left : &s->surplus_left;

    if (*left == 0)
        return false;
    (*left)--;
    return true;
}

static void release_if_due(struct trash_sweeper *s, struct entry *e)
{
    bool is_early = !has_expired(s, e);

    if (is_early && e->benefit == BENEFIT_UNKNOWN && s->early_left > 0)
        e->benefit = locate(s, e);
    if (fiber_is_cancelled() || (is_early && !admit_early(s, e)))
        return;
    if (is_early)
        log_warning("an earlier state of disk '%s' leaves the trash before -undoDays has passed: the cluster needs room", e->disk);
    if (e->import_epoch != 0)
        remove_import(s, e);
    else
        unpin(s, e);
}

/* ---- listing ---- */

static bool is_short(const struct trash_sweeper *s, const char *collection)
{
    for (uint32_t i = 0; i < s->short_count; i++)
        if (strcmp(s->short_collections[i], collection) == 0)
            return true;
    return false;
}

static enum benefit benefit_of(const struct trash_sweeper *s, const struct journal_register *reg)
{
    bool is_present_short = is_short(s, reg->collection);

    DISK_COLLECTIONS_EACH (c, reg, s->collections.data)
        if (is_short(s, c.name) != is_present_short)
            return BENEFIT_UNKNOWN;
    return is_present_short ? BENEFIT_CERTAIN : BENEFIT_NONE;
}

static void add_entry(struct trash_sweeper *s, const struct root_read *r, const char *pin, uint64_t created_s,
                      uint64_t import_epoch)
{
    if (!ARRAY_RESERVE(s->entries, s->cap, s->count + 1ull))
        return;
    struct entry *e = &s->entries[s->count++];
    *e = (struct entry){.id = r->reg.id, .created_s = created_s, .import_epoch = import_epoch};
    e->benefit = benefit_of(s, &r->reg);
    memcpy(e->disk, r->root.name, sizeof e->disk);
    snprintf(e->pin, sizeof e->pin, "%s", pin);
}

/* Dropping any pin, also one that does not exist, finishes the removal of a journal that has none.  A holder drops the pins of
 * backups itself, but a disk that is idle or removed has none. */
static void list_disk(struct trash_sweeper *s, uint64_t id)
{
    struct root_read r = {.id = id};
    const struct journal_pins *pins = &r.root.pins;
    int rc = root_read_await(s->client.objects, &r);

    if (rc == 0 && r.lease_left_ms == 0 && r.root.is_removed && pins->count == 0)
        add_entry(s, &r, JOURNAL_UNDO_PREFIX, 0, 0);
    if (rc == 0 && r.lease_left_ms == 0 && disk_is_import(r.reg.name))
        add_entry(s, &r, "", 0, r.reg.epoch + 1);
    for (const struct journal_pin *pin = pins->v; rc == 0 && pin < pins->v + pins->count; pin++) {
        if (journal_pin_is_undo(pin->name))
            add_entry(s, &r, pin->name, pin->created_s, 0);
        else if (r.lease_left_ms == 0 && pin->checkpoint < r.root.checkpoint &&
                 backup_pin_has_expired(pins, pin, benefit_of(s, &r.reg) != BENEFIT_NONE))
            add_entry(s, &r, pin->name, 0, 0);
    }
    root_read_release(&r);
}

static int list_entries(struct trash_sweeper *s)
{
    struct journal_register page[REGISTER_PAGE_MAX];
    uint32_t listed = 0;

    s->count = s->surplus_left = 0;
    for (uint64_t after_id = 0;; after_id = page[REGISTER_PAGE_MAX - 1].id) {
        struct register_call call = {.op = REGISTER_LIST, .reg.id = after_id, .page = page};
        int rc = s->client.objects->masters != NULL ? register_call_await(s->client.objects, &call) : DFS_EUNAVAILABLE;

        if (rc != 0)
            return rc;
        s->collections = call.collections;
        for (const struct journal_register *reg = page; reg < page + call.page_count; reg++) {
            s->surplus_left += ++listed > REGISTERS_MANY;
            if (reg->kind == JOURNAL_KIND_DISK && (reg->usage.pins > 0 || reg->name[0] == '\0' || disk_is_import(reg->name)))
                list_disk(s, reg->id);
        }
        if (call.page_count < REGISTER_PAGE_MAX)
            return 0;
    }
}

static int compare_ages(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;

    return (a->created_s > b->created_s) - (a->created_s < b->created_s);
}

/* ---- the sweeper ---- */

/* While space stays short, each sweep releases twice as many entries early as the one before. */
static void sweep(struct trash_sweeper *s)
{
    bool follows = now_ms(s) < s->ended_ms + 4 * PAUSE_MIN_MS;
    bool needs_room = s->short_count > 0;

    s->early_count = !needs_room ? 0 : follows ? (uint32_t)min_u64(2ull * s->early_count, s->count) : 0;
    s->early_count += needs_room && s->early_count == 0;
    s->early_left = s->early_count;
    if (list_entries(s) != 0 || s->count == 0)
        return;
    qsort(s->entries, s->count, sizeof *s->entries, compare_ages);
    for (uint32_t i = 0; i < s->count; i++)
        release_if_due(s, &s->entries[i]);
    for (uint32_t i = 0; i < SHORT_MAX; i++) {
        collection_volumes_free(s->volumes[i]);
        s->volumes[i] = NULL;
    }
}

static void run(struct fiber *fiber)
{
    struct trash_sweeper *s = CONTAINER_OF(fiber, struct trash_sweeper, fiber);

    await_for(loop_of(s), &s->pause, min_u64(pause_ms(s), FIRST_PAUSE_MS));
    while (!fiber_is_cancelled()) {
        s->is_sweeping = true;
        sweep(s);
        s->is_sweeping = false;
        s->short_count = 0;
        s->ended_ms = now_ms(s);
        s->pause = (struct sync_wait){0};
        await_for(loop_of(s), &s->pause, pause_ms(s));
    }
}

int trash_sweeper_new(const struct journal_client *client, double undo_days, struct trash_sweeper **out)
{
    struct trash_sweeper *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->client = cleaner_client(client);
    s->keep_ms = (uint64_t)(undo_days * DAY_MS);
    s->fiber.run = run;
    int rc = fiber_start(client->objects->loop, &s->fiber);

    if (rc != 0) {
        free(s);
        return rc;
    }
    *out = s;
    return 0;
}

void trash_sweeper_make_room(struct trash_sweeper *s, const char *collection)
{
    if (s->is_sweeping || now_ms(s) < s->ended_ms + PAUSE_MIN_MS)
        return;
    if (!is_short(s, collection) && s->short_count < SHORT_MAX)
        snprintf(s->short_collections[s->short_count++], JOURNAL_NAME_MAX, "%s", collection);
    sync_finish(&s->pause, 0);
}

void trash_sweeper_stop(struct trash_sweeper *s)
{
    fiber_cancel(&s->fiber);
}

bool trash_sweeper_is_busy(const struct trash_sweeper *s)
{
    return s->import != NULL;
}

void trash_sweeper_free(struct trash_sweeper *s)
{
    if (s == NULL)
        return;
    CHECK(s->import == NULL);
    fiber_cancel(&s->fiber);
    free(s->entries);
    free(s);
}
