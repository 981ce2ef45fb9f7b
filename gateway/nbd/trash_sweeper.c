/* A sweep lists the registers, reads the roots that have pins, and then releases what is due, the oldest first.  Any number of
 * gateways may sweep at once, because an undo pin's name is never used again. */
#include "gateway/nbd/trash_sweeper.h"

#include <stdio.h>
#include <stdlib.h>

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

/* An undo pin, or with the time 0 the leftover of a command. */
struct entry {
    uint64_t id, created_s;
    uint64_t import_epoch; /* one more than that of an unfinished import; otherwise 0 */
    char disk[JOURNAL_NAME_MAX], pin[JOURNAL_NAME_MAX];
    enum benefit benefit;
};

struct trash_sweeper {
    struct journal_client client;
    uint64_t keep_ms;
    struct loop_timer timer;
    enum { SWEEP_IDLE, SWEEP_LISTING, SWEEP_RELEASING, SWEEP_LOCATING, SWEEP_STOPPED } state;
    uint64_t ended_ms;
    char short_collections[SHORT_MAX][JOURNAL_NAME_MAX]; /* of the next or the running sweep */
    uint32_t short_count;
    uint32_t surplus_left;            /* of the entries that go early, whatever their collection, because registers are many */
    uint32_t early_count, early_left; /* of the entries that a sweep releases before their time */

    struct register_call call;
    struct journal_register page[REGISTER_PAGE_MAX];
    uint32_t listed; /* registers */
    uint32_t at;     /* in the page, and then in the entries */
    struct root_read read;
    struct entry *entries;
    uint32_t count, cap;
    struct pin_change change;
    struct vdisk *import;
    struct pinned_data pinned;                     /* of the entry at `at`, while it is being located */
    struct collection_volumes *volumes[SHORT_MAX]; /* of each of short_collections, or NULL */
    bool has_asked;                                /* the masters about the volumes of that entry */
};

static uint64_t now_ms(const struct trash_sweeper *s)
{
    return loop_now_ms(s->client.objects->loop);
}

static uint64_t pause_ms(const struct trash_sweeper *s)
{
    return min_u64(max_u64(s->keep_ms / 4, PAUSE_MIN_MS), PAUSE_MAX_MS);
}

static void forget_volumes(struct trash_sweeper *s)
{
    for (uint32_t i = 0; i < SHORT_MAX; i++) {
        collection_volumes_free(s->volumes[i]);
        s->volumes[i] = NULL;
    }
}

static void end_sweep(struct trash_sweeper *s)
{
    forget_volumes(s);
    s->state = SWEEP_IDLE;
    s->short_count = 0;
    s->ended_ms = now_ms(s);
    loop_timer_set(&s->timer, pause_ms(s));
}

/* ---- locating the data of an entry ---- */

static void end_locating(struct trash_sweeper *s, enum benefit benefit)
{
    pinned_data_release(&s->pinned);
    s->entries[s->at].benefit = benefit;
    s->state = SWEEP_RELEASING;
    loop_timer_set(&s->timer, 0);
}

static void on_pinned_data(struct pinned_data *p, int rc)
{
    struct trash_sweeper *s = p->arg;

    if (rc != 0)
        end_locating(s, BENEFIT_NONE);
    else
        loop_timer_set(&s->timer, 0);
}

static void start_locating(struct trash_sweeper *s, const struct entry *e)
{
    s->state = SWEEP_LOCATING;
    s->has_asked = false;
    s->pinned = (struct pinned_data){.journal_id = e->id, .pin = e->pin, .arg = s, .done = on_pinned_data};
    loop_timer_cancel(&s->timer);
    if (pinned_data_start(s->client.objects, &s->pinned) != 0)
        end_locating(s, BENEFIT_NONE);
}

static enum membership test_short_collection(struct trash_sweeper *s, uint32_t index)
{
    const char *name = s->short_collections[index];

    if (s->volumes[index] == NULL)
        s->volumes[index] = collection_volumes_new(s->client.objects, name[0] != '\0' ? name : s->call.collections.data);
    return s->volumes[index] != NULL ? pinned_data_test(&s->pinned, s->volumes[index]) : MEMBERSHIP_OUTSIDE;
}

static bool is_asking(const struct trash_sweeper *s)
{
    for (uint32_t i = 0; i < s->short_count; i++)
        if (s->volumes[i] != NULL && collection_volumes_is_asking(s->volumes[i]))
            return true;
    return false;
}

/* A volume that is still unknown after one round of questions is offline, and nothing could be freed in it now. */
static void continue_locating(struct trash_sweeper *s)
{
    bool is_unknown = false;

    if (s->has_asked && is_asking(s)) {
        loop_timer_set(&s->timer, LOOKUP_POLL_MS);
        return;
    }
    for (uint32_t i = 0; i < s->short_count; i++) {
        enum membership membership = test_short_collection(s, i);

        if (membership == MEMBERSHIP_INSIDE) {
            end_locating(s, BENEFIT_CERTAIN);
            return;
        }
        is_unknown |= membership == MEMBERSHIP_UNKNOWN;
    }
    if (!is_unknown || s->has_asked) {
        end_locating(s, BENEFIT_NONE);
        return;
    }
    s->has_asked = true;
    loop_timer_set(&s->timer, LOOKUP_POLL_MS);
}

/* ---- releasing ---- */

static void released(struct trash_sweeper *s, int rc, const char *error)
{
    if (s->state != SWEEP_RELEASING)
        return;
    if (rc != 0 && rc != DFS_EBUSY && rc != DFS_ESTALE && rc != DFS_ENOTFOUND)
        log_warning("cannot empty the trash of disk '%s': %s", s->entries[s->at - 1].disk, error);
    loop_timer_set(&s->timer, 0);
}

static void on_unpinned(struct pin_change *p, int rc)
{
    released(p->arg, rc, p->error);
}

static void on_import_removed(void *arg, int rc, const char *error)
{
    ((struct trash_sweeper *)arg)->import = NULL;
    released(arg, rc, error);
}

static int start_release(struct trash_sweeper *s, const struct entry *e)
{
    const struct vdisk_options removal = {.client = &s->client,
                                          .journal = {.name = e->disk, .id = e->id, .next_epoch = e->import_epoch},
                                          .removes = true,
                                          .arg = s,
                                          .closed = on_import_removed};

    if (e->import_epoch != 0)
        return vdisk_open(&removal, &s->import);
    s->change = (struct pin_change){.journal_id = e->id, .request = {.kind = JOURNAL_REQUEST_UNPIN}, .arg = s, .done = on_unpinned};
    memcpy(s->change.request.name, e->pin, sizeof e->pin);
    return pin_change_start(&s->client, &s->change);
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

static void release_next(struct trash_sweeper *s)
{
    const struct entry *e;
    bool is_early;

    do {
        if (s->at == s->count) {
            end_sweep(s);
            return;
        }
        e = &s->entries[s->at];
        is_early = !has_expired(s, e);
        if (is_early && e->benefit == BENEFIT_UNKNOWN && s->early_left > 0) {
            start_locating(s, e);
            return;
        }
        s->at++;
    } while (is_early && !admit_early(s, e));
    if (is_early)
        log_warning("an earlier state of disk '%s' leaves the trash before -undoDays has passed: the cluster needs room", e->disk);
    loop_timer_set(&s->timer, start_release(s, e) == 0 ? PATIENCE_MS : 0);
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

    DISK_COLLECTIONS_EACH (c, reg, s->call.collections.data)
        if (is_short(s, c.name) != is_present_short)
            return BENEFIT_UNKNOWN;
    return is_present_short ? BENEFIT_CERTAIN : BENEFIT_NONE;
}

static void add_entry(struct trash_sweeper *s, const char *pin, uint64_t created_s, uint64_t import_epoch)
{
    if (!ARRAY_RESERVE(s->entries, s->cap, s->count + 1ull))
        return;
    struct entry *e = &s->entries[s->count++];
    *e = (struct entry){.id = s->read.reg.id, .created_s = created_s, .import_epoch = import_epoch};
    e->benefit = benefit_of(s, &s->read.reg);
    memcpy(e->disk, s->read.root.name, sizeof e->disk);
    snprintf(e->pin, sizeof e->pin, "%s", pin);
}

/* Dropping any pin, also one that does not exist, finishes the removal of a journal that has none. */
static void on_root(struct root_read *r, int rc)
{
    struct trash_sweeper *s = r->arg;
    const struct journal_pins *pins = &r->root.pins;

    if (rc == 0 && r->lease_left_ms == 0 && r->root.is_removed && pins->count == 0)
        add_entry(s, JOURNAL_UNDO_PREFIX, 0, 0);
    if (rc == 0 && r->lease_left_ms == 0 && disk_is_import(r->reg.name))
        add_entry(s, "", 0, r->reg.epoch + 1);
    for (uint32_t i = 0; rc == 0 && i < pins->count; i++)
        if (journal_pin_is_undo(pins->v[i].name))
            add_entry(s, pins->v[i].name, pins->v[i].created_s, 0);
    root_read_release(r);
    loop_timer_set(&s->timer, 0);
}

static void on_page(struct register_call *call, int rc)
{
    struct trash_sweeper *s = call->arg;

    if (rc != 0)
        end_sweep(s);
    else
        loop_timer_set(&s->timer, 0);
}

static void read_page(struct trash_sweeper *s, uint64_t after_id)
{
    s->at = 0;
    s->call = (struct register_call){.op = REGISTER_LIST, .reg.id = after_id, .page = s->page, .arg = s, .done = on_page};
    if (s->client.objects->masters == NULL || register_call_start(s->client.objects, &s->call) != 0)
        end_sweep(s);
}

static int compare_ages(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;

    return (a->created_s > b->created_s) - (a->created_s < b->created_s);
}

static void list_next(struct trash_sweeper *s)
{
    while (s->at < s->call.page_count) {
        const struct journal_register *reg = &s->page[s->at++];

        s->surplus_left += ++s->listed > REGISTERS_MANY;
        s->read = (struct root_read){.id = reg->id, .arg = s, .done = on_root};
        if (reg->kind == JOURNAL_KIND_DISK && (reg->usage.pins > 0 || reg->name[0] == '\0' || disk_is_import(reg->name)) &&
            root_read_start(s->client.objects, &s->read) == 0)
            return;
    }
    if (s->call.page_count == REGISTER_PAGE_MAX) {
        read_page(s, s->page[REGISTER_PAGE_MAX - 1].id);
        return;
    }
    if (s->count > 0)
        qsort(s->entries, s->count, sizeof *s->entries, compare_ages);
    s->state = SWEEP_RELEASING;
    s->at = 0;
    release_next(s);
}

/* ---- the sweeper ---- */

/* While space stays short, each sweep releases twice as many entries early as the one before. */
static void begin_sweep(struct trash_sweeper *s)
{
    bool follows = now_ms(s) < s->ended_ms + 4 * PAUSE_MIN_MS;
    bool needs_room = s->short_count > 0;

    s->early_count = !needs_room ? 0 : follows ? (uint32_t)min_u64(2ull * s->early_count, s->count) : 0;
    s->early_count += needs_room && s->early_count == 0;
    s->early_left = s->early_count;
    s->surplus_left = 0;
    s->state = SWEEP_LISTING;
    s->count = s->listed = 0;
    read_page(s, 0);
}

static void step(void *arg)
{
    struct trash_sweeper *s = arg;

    pin_change_cancel(&s->change);
    if (s->import != NULL)
        vdisk_abort(s->import);
    else if (s->state == SWEEP_IDLE)
        begin_sweep(s);
    else if (s->state == SWEEP_LISTING)
        list_next(s);
    else if (s->state == SWEEP_RELEASING)
        release_next(s);
    else if (s->state == SWEEP_LOCATING)
        continue_locating(s);
}

int trash_sweeper_new(const struct journal_client *client, double undo_days, struct trash_sweeper **out)
{
    struct trash_sweeper *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->client = cleaner_client(client);
    s->keep_ms = (uint64_t)(undo_days * DAY_MS);
    loop_timer_init(&s->timer, client->objects->loop, step, s);
    loop_timer_set(&s->timer, min_u64(pause_ms(s), FIRST_PAUSE_MS));
    *out = s;
    return 0;
}

void trash_sweeper_make_room(struct trash_sweeper *s, const char *collection)
{
    if (s->state != SWEEP_IDLE || now_ms(s) < s->ended_ms + PAUSE_MIN_MS)
        return;
    if (!is_short(s, collection) && s->short_count < SHORT_MAX)
        snprintf(s->short_collections[s->short_count++], JOURNAL_NAME_MAX, "%s", collection);
    loop_timer_set(&s->timer, 0);
}

void trash_sweeper_stop(struct trash_sweeper *s)
{
    s->state = SWEEP_STOPPED;
    loop_timer_cancel(&s->timer);
    register_call_cancel(&s->call);
    root_read_cancel(&s->read);
    root_read_release(&s->read);
    pinned_data_release(&s->pinned);
    forget_volumes(s);
    step(s);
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
    loop_timer_release(&s->timer);
    free(s->entries);
    free(s);
}
