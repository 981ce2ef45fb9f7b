/* The codecs of the root, the pin table and dead lists.  Each put_ function has its take_ function beside it. */
#include "gateway/journal/root.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "needle/replica_placement.h"
#include "net/text/ascii.h"

/* Encoded sizes.  A name takes from 1 to JOURNAL_NAME_MAX bytes. */
#define RANGE_BYTES 37u
#define RUN_BYTES 49u
#define LIST_BYTES 32u
#define PIN_BYTES 68u   /* without the name */
#define PLAN_BYTES 17u
#define USE_BYTES  9u
#define PLANS_BYTES 41u /* without the arrays */
#define ROOT_BYTES 118u /* without the three names and the arrays */

#define NUMBER_MAX (UINT64_C(1) << 62) /* of records and checkpoints, so that no sum overflows */

/* ---- fields ---- */

/* After a field that is missing or invalid, is_bad stays set and all further fields read as zero. */
struct reader {
    struct bytes rest;
    bool is_bad;
};

static void expect(struct reader *r, bool condition)
{
    r->is_bad |= !condition;
}

static void put(char **w, uint64_t value, size_t bytes)
{
    while (bytes-- > 0)
        *(*w)++ = (char)(value >> 8 * bytes);
}

static uint64_t take(struct reader *r, size_t bytes)
{
    uint64_t value = 0;

    expect(r, r->rest.n >= bytes);
    if (r->is_bad)
        return 0;
    for (size_t i = 0; i < bytes; i++)
        value = value << 8 | (uint8_t)r->rest.p[i];
    r->rest = bytes_of(r->rest.p + bytes, r->rest.n - bytes);
    return value;
}

static uint64_t take_up_to(struct reader *r, size_t bytes, uint64_t max)
{
    uint64_t value = take(r, bytes);

    expect(r, value <= max);
    return r->is_bad ? 0 : value;
}

/* The length of an array, which the remaining bytes must be able to hold. */
static uint32_t take_count(struct reader *r, size_t entry_bytes, uint32_t max)
{
    return (uint32_t)take_up_to(r, 4, min_u64(max, r->rest.n / entry_bytes));
}

static void put_name(char **w, const char *name)
{
    size_t n = strlen(name);

    put(w, n, 1);
    *w = mempcpy(*w, name, n);
}

static void take_name(struct reader *r, char *out, size_t cap)
{
    size_t n = take_up_to(r, 1, cap - 1);

    for (size_t i = 0; i < n; i++) {
        out[i] = (char)take(r, 1);
        expect(r, out[i] != '\0');
    }
    out[n] = '\0';
}

static void put_fid(char **w, const struct fid *fid)
{
    put(w, fid->volume_id, 4);
    put(w, fid->key, 8);
    put(w, fid->cookie, 4);
}

static void take_fid(struct reader *r, struct fid *out)
{
    out->volume_id = (uint32_t)take(r, 4);
    out->key = take(r, 8);
    out->cookie = (uint32_t)take(r, 4);
}

static void take_ids(struct reader *r, struct fid *first, uint32_t *count)
{
    take_fid(r, first);
    *count = (uint32_t)take_up_to(r, 4, min_u64(ROOT_RANGE_IDS_MAX, UINT64_MAX - first->key));
    expect(r, first->volume_id != 0 && *count > 0);
}

static void put_needle(char **w, const struct journal_needle *needle)
{
    put_fid(w, &needle->fid);
    put(w, needle->bytes, 4);
    put(w, needle->born, 8);
}

static void take_needle(struct reader *r, struct journal_needle *out)
{
    take_fid(r, &out->fid);
    out->bytes = (uint32_t)take_up_to(r, 4, JOURNAL_MANIFEST_MAX);
    out->born = take(r, 8);
}

/* ---- whole needles ---- */

/* Returns where the payload starts, or NULL. */
static char *begin_needle(size_t payload_max, struct bytes *out)
{
    char *needle = malloc(JOURNAL_HEADER_BYTES + payload_max);

    *out = (struct bytes){needle, 0};
    return needle != NULL ? needle + JOURNAL_HEADER_BYTES : NULL;
}

static bool has_collections(const struct journal_root *root)
{
    return root->collection[0] != '\0' || root->earlier_collections[0] != '\0';
}

static void end_needle(const struct journal_root *owner, enum journal_needle_kind kind, char *end, struct bytes *out)
{
    struct journal_header h = {
        .kind = kind, .journal_id = owner->id, .epoch = owner->epoch, .number = kind == JOURNAL_ROOT ? owner->version : 0};

    h.is_fs_root = kind == JOURNAL_ROOT && owner->kind == JOURNAL_KIND_FS;
    h.has_collection = kind == JOURNAL_ROOT && has_collections(owner);
    h.has_plans = kind == JOURNAL_ROOT && owner->plans.summary.count != 0;
    out->n = (size_t)(end - out->p);
    struct bytes payload = bytes_of(out->p + JOURNAL_HEADER_BYTES, out->n - JOURNAL_HEADER_BYTES);
    journal_header_encode(&h, &payload, 1, end - out->n);
}

static int open_needle(const struct journal_root *owner, enum journal_needle_kind kind, struct bytes needle, struct reader *r)
{
    struct journal_header h;
    int rc = journal_header_decode(needle, &h, &r->rest);

    return rc != 0 ? rc : h.kind == kind && h.journal_id == owner->id ? 0 : DFS_ECORRUPT;
}

static int verdict(const struct reader *r)
{
    return r->is_bad || r->rest.n > 0 ? DFS_ECORRUPT : 0;
}

/* ---- dead runs ---- */

static void put_runs(char **w, const struct dead_run *runs, uint32_t count)
{
    put(w, count, 4);
    for (uint32_t i = 0; i < count; i++) {
        put_fid(w, &runs[i].first);
        put(w, runs[i].count, 4);
        put(w, runs[i].bytes, 4);
        put(w, runs[i].born, 8);
        put(w, runs[i].died, 8);
        put(w, runs[i].due_s, 8);
        put(w, runs[i].is_doubtful, 1);
    }
}

static int take_runs(struct reader *r, uint32_t max, struct dead_runs *out)
{
    out->count = out->cap = take_count(r, RUN_BYTES, max);
    out->v = calloc(out->count + 1, sizeof *out->v);
    if (out->v == NULL)
        return DFS_ENOMEM;
    for (struct dead_run *run = out->v; run < out->v + out->count; run++) {
        take_ids(r, &run->first, &run->count);
        run->bytes = (uint32_t)take(r, 4);
        run->born = take(r, 8);
        run->died = take(r, 8);
        run->due_s = take(r, 8);
        run->is_doubtful = take_up_to(r, 1, 1) != 0;
    }
    return 0;
}

int dead_list_encode(const struct journal_root *owner, const struct dead_run *runs, uint32_t count, struct bytes *out)
{
    CHECK(count <= DEAD_LIST_RUNS_MAX);
    char *w = begin_needle(4 + (size_t)count * RUN_BYTES, out);

    if (w == NULL)
        return DFS_ENOMEM;
    put_runs(&w, runs, count);
    end_needle(owner, JOURNAL_DEAD_LIST, w, out);
    return 0;
}

int dead_list_decode(const struct journal_root *owner, struct bytes needle, struct dead_runs *out)
{
    struct reader r = {0};
    struct dead_runs runs = {0};
    int rc = open_needle(owner, JOURNAL_DEAD_LIST, needle, &r);

    if (rc == 0)
        rc = take_runs(&r, DEAD_LIST_RUNS_MAX, &runs);
    if (rc == 0)
        rc = verdict(&r);
    if (rc == 0)
        *out = runs;
    else
        free(runs.v);
    return rc;
}

static bool continues(const struct dead_run *a, const struct dead_run *b)
{
    return a->died == 0 && b->died == 0 && a->first.volume_id == b->first.volume_id && a->first.cookie == b->first.cookie &&
           a->first.key + a->count == b->first.key && a->count + b->count <= ROOT_RANGE_IDS_MAX && a->due_s == b->due_s &&
           a->is_doubtful == b->is_doubtful && a->version == b->version;
}

int dead_runs_add(struct dead_runs *runs, const struct dead_run *run)
{
    if (runs->count > 0 && continues(&runs->v[runs->count - 1], run))
        runs->v[runs->count - 1].count += run->count;
    else if (ARRAY_RESERVE(runs->v, runs->cap, runs->count + 1ull))
        runs->v[runs->count++] = *run;
    else
        return DFS_ENOMEM;
    return 0;
}

/* ---- pins ---- */

int journal_pins_encode(const struct journal_root *owner, const struct journal_pins *pins, struct bytes *out)
{
    char *w = begin_needle(4 + (size_t)pins->count * (PIN_BYTES + JOURNAL_NAME_MAX), out);

    if (w == NULL)
        return DFS_ENOMEM;
    put(&w, pins->count, 4);
    for (uint32_t i = 0; i < pins->count; i++) {
        const struct journal_pin *pin = &pins->v[i];

        put_name(&w, pin->name);
        put(&w, pin->tag, 8);
        put(&w, pin->checkpoint, 8);
        put_needle(&w, &pin->manifest);
        put(&w, pin->created_s, 8);
        put(&w, pin->size_bytes, 8);
        put(&w, pin->live_bytes, 8);
    }
    end_needle(owner, JOURNAL_PIN_TABLE, w, out);
    return 0;
}

int journal_pins_decode(const struct journal_root *owner, struct bytes needle, struct journal_pins *out)
{
    struct reader r = {0};
    int rc = open_needle(owner, JOURNAL_PIN_TABLE, needle, &r);

    if (rc != 0)
        return rc;
    uint32_t count = take_count(&r, PIN_BYTES, JOURNAL_PINS_MAX);
    struct journal_pin *pins = calloc(count + 1, sizeof *pins);
    if (pins == NULL)
        return DFS_ENOMEM;
    for (struct journal_pin *pin = pins; pin < pins + count; pin++) {
        take_name(&r, pin->name, sizeof pin->name);
        pin->tag = take(&r, 8);
        pin->checkpoint = take_up_to(&r, 8, NUMBER_MAX);
        take_needle(&r, &pin->manifest);
        pin->created_s = take(&r, 8);
        pin->size_bytes = take(&r, 8);
        pin->live_bytes = take(&r, 8);
        expect(&r, pin->name[0] != '\0' && pin->manifest.fid.volume_id != 0);
        expect(&r, pin == pins || pin[-1].checkpoint <= pin->checkpoint);
    }
    rc = verdict(&r);
    if (rc == 0)
        *out = (struct journal_pins){pins, count};
    else
        free(pins);
    return rc;
}

const struct journal_pin *journal_pins_find(const struct journal_pins *pins, const char *name)
{
    for (uint32_t i = 0; i < pins->count; i++)
        if (strcmp(pins->v[i].name, name) == 0)
            return &pins->v[i];
    return NULL;
}

bool pin_is_snapshot(const char *pin)
{
    return strchr(pin, ':') == NULL;
}

bool journal_pin_is_undo(const char *name)
{
    return strncmp(name, JOURNAL_UNDO_PREFIX, strlen(JOURNAL_UNDO_PREFIX)) == 0;
}

const struct journal_pin *journal_removal_pin(const struct journal_root *root, const struct journal_pins *pins)
{
    for (uint32_t i = 0; root->is_removed && i < pins->count; i++)
        if (pins->v[i].checkpoint + 1 == root->checkpoint && journal_pin_is_undo(pins->v[i].name))
            return &pins->v[i];
    return NULL;
}

void journal_pins_drop_trash(struct journal_pins *pins)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < pins->count; i++)
        if (!pin_is_snapshot(pins->v[i].name) && !journal_pin_is_undo(pins->v[i].name))
            pins->v[kept++] = pins->v[i];
    pins->count = kept;
}

static int is_after_pin(const void *checkpoint, const void *pin)
{
    return *(const uint64_t *)checkpoint > ((const struct journal_pin *)pin)->checkpoint;
}

bool journal_pin_has_suffix(const struct journal_pin *pin, const char *suffix)
{
    const char *last = strrchr(pin->name, suffix[0]);

    return last != NULL && strcmp(last, suffix) == 0;
}

bool journal_pins_keep(const struct journal_pins *pins, const struct dead_run *run)
{
    size_t i = lower_bound(&run->born, pins->v, pins->count, sizeof *pins->v, is_after_pin);

    return i < pins->count && pins->v[i].checkpoint < run->died;
}

/* ---- the root ---- */

static void put_ranges(char **w, const struct journal_root *root)
{
    put(w, root->range_count, 4);
    for (uint32_t i = 0; i < root->range_count; i++) {
        const struct root_range *range = &root->ranges[i];

        put(w, range->kind, 1);
        put_fid(w, &range->first);
        put(w, range->count, 4);
        put(w, range->first_number, 8);
        put(w, range->epoch, 8);
    }
}

static int take_ranges(struct reader *r, struct journal_root *root)
{
    root->range_count = take_count(r, RANGE_BYTES, ROOT_RANGES_MAX);
    root->ranges = calloc(root->range_count + 1, sizeof *root->ranges);
    if (root->ranges == NULL)
        return DFS_ENOMEM;
    for (struct root_range *range = root->ranges; range < root->ranges + root->range_count; range++) {
        range->kind = (enum range_kind)take_up_to(r, 1, RANGE_KINDS - 1);
        take_ids(r, &range->first, &range->count);
        range->first_number = take_up_to(r, 8, NUMBER_MAX);
        range->epoch = take(r, 8);
    }
    return 0;
}

static void put_lists(char **w, const struct dead_lists *lists)
{
    put(w, lists->count, 4);
    for (uint32_t i = 0; i < lists->count; i++) {
        put_fid(w, &lists->v[i].fid);
        put(w, lists->v[i].due_s, 8);
        put(w, lists->v[i].pinned_bytes, 8);
    }
}

static int take_lists(struct reader *r, struct dead_lists *out)
{
    out->count = out->cap = take_count(r, LIST_BYTES, UINT32_MAX - 1);
    out->v = calloc(out->count + 1, sizeof *out->v);
    if (out->v == NULL)
        return DFS_ENOMEM;
    for (struct dead_list *list = out->v; list < out->v + out->count; list++) {
        take_fid(r, &list->fid);
        list->due_s = take(r, 8);
        list->pinned_bytes = take(r, 8);
        expect(r, list->fid.volume_id != 0);
    }
    return 0;
}

static void put_plans(char **w, const struct plan_table *t)
{
    put(w, t->summary.obstacle, 1);
    put(w, t->summary.due_s, 8);
    put(w, t->summary.from_s, 8);
    put(w, t->summary.review_s, 8);
    put(w, t->aged_hour, 8);
    put(w, t->summary.count, 4);
    for (const struct snapshot_plan *plan = t->v; plan < t->v + t->summary.count; plan++) {
        put(w, plan->scope, 8);
        for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
            put(w, plan->keep[p], 2);
        put(w, plan->drops_when_full, 1);
    }
    put(w, t->use_count, 4);
    for (uint32_t i = 0; i < t->use_count; i++) {
        put(w, t->uses[i].tag, 8);
        put(w, t->uses[i].hours_left, 1);
    }
}

static int take_uses(struct reader *r, struct plan_table *t)
{
    t->use_count = take_count(r, USE_BYTES, JOURNAL_PINS_MAX);
    t->uses = calloc(t->use_count + 1, sizeof *t->uses);
    if (t->uses == NULL)
        return DFS_ENOMEM;
    for (struct plan_use *use = t->uses; use < t->uses + t->use_count; use++) {
        use->tag = take(r, 8);
        use->hours_left = (uint8_t)take_up_to(r, 1, PLAN_USE_HOURS);
        expect(r, use->hours_left != 0 && (use == t->uses || use[-1].tag < use->tag));
    }
    return 0;
}

static int take_plans(struct reader *r, enum journal_kind kind, struct plan_table *t)
{
    t->summary.obstacle = (uint32_t)take_up_to(r, 1, PLAN_OBSTACLES - 1);
    t->summary.due_s = take_up_to(r, 8, NUMBER_MAX);
    t->summary.from_s = take_up_to(r, 8, NUMBER_MAX);
    t->summary.review_s = take_up_to(r, 8, NUMBER_MAX);
    t->aged_hour = take(r, 8);
    t->summary.count = take_count(r, PLAN_BYTES, JOURNAL_PINS_MAX);
    expect(r, t->summary.count != 0);
    t->v = calloc(t->summary.count + 1, sizeof *t->v);
    if (t->v == NULL)
        return DFS_ENOMEM;
    for (struct snapshot_plan *plan = t->v; plan < t->v + t->summary.count; plan++) {
        plan->scope = take_up_to(r, 8, kind == JOURNAL_KIND_FS ? PLAN_EACH_SCOPE : 0);
        for (enum plan_period p = 0; p < PLAN_PERIODS; p++)
            plan->keep[p] = (uint16_t)take_up_to(r, 2, PLAN_KEEP_MAX);
        plan->drops_when_full = take_up_to(r, 1, 1) != 0;
        expect(r, plan_need(plan) != 0 && (plan == t->v || plan[-1].scope < plan->scope));
    }
    plan_table_summarize(t);
    return take_uses(r, t);
}

static void put_collections(char **w, const struct journal_root *root)
{
    put_name(w, root->collection);
    put_name(w, root->earlier_collections);
    put(w, root->earlier_through, 8);
}

static void take_collections(struct reader *r, struct journal_root *root)
{
    take_name(r, root->collection, sizeof root->collection);
    expect(r, root->collection[0] == '\0' || collection_is_derived(root->collection));
    take_name(r, root->earlier_collections, sizeof root->earlier_collections);
    for (const char *c = root->earlier_collections; *c != '\0'; c++)
        expect(r, ascii_is_alnum(*c) || strchr("@_-.", *c) != NULL);
    root->earlier_through = take_up_to(r, 8, NUMBER_MAX);
}

static void put_fields(char **w, const struct journal_root *root)
{
    put(w, root->kind, 1);
    put(w, root->is_removed, 1);
    put_name(w, root->name);
    put_name(w, root->replication);
    put(w, root->parent_id, 8);
    put_name(w, root->parent_pin);
    if (journal_kind_is_map(root->kind))
        put_name(w, root->content_collection);
    else if (has_collections(root))
        put_collections(w, root);
    put(w, root->usage.size_bytes, 8);
    put(w, root->usage.live_bytes, 8);
    put(w, root->usage.stored_bytes, 8);
    put(w, root->usage.pinned_bytes, 8);
    put(w, root->usage.pins, 4);
    put(w, root->checkpoint, 8);
    put(w, root->last_record, 8);
    put_needle(w, &root->manifest);
    put_fid(w, &root->pin_table);
}

static void take_fields(struct reader *r, bool has_collection, struct journal_root *root)
{
    struct replica_placement placement;

    root->kind = (enum journal_kind)take(r, 1);
    root->is_removed = take_up_to(r, 1, 1) != 0;
    take_name(r, root->name, sizeof root->name);
    take_name(r, root->replication, sizeof root->replication);
    root->parent_id = take(r, 8);
    take_name(r, root->parent_pin, sizeof root->parent_pin);
    if (journal_kind_is_map(root->kind))
        take_name(r, root->content_collection, sizeof root->content_collection);
    else if (has_collection)
        take_collections(r, root);
    expect(r, has_collection == has_collections(root));
    root->usage.size_bytes = take(r, 8);
    root->usage.live_bytes = take(r, 8);
    root->usage.stored_bytes = take(r, 8);
    root->usage.pinned_bytes = take(r, 8);
    root->usage.pins = (uint32_t)take(r, 4);
    root->checkpoint = take_up_to(r, 8, NUMBER_MAX);
    root->last_record = take_up_to(r, 8, NUMBER_MAX);
    take_needle(r, &root->manifest);
    take_fid(r, &root->pin_table);
    expect(r, replica_placement_parse(bytes_str(root->replication), &placement) == 0);
    expect(r, root->id != 0 && root->parent_id != root->id && root->is_removed == (root->manifest.fid.volume_id == 0));
}

int journal_root_encode(const struct journal_root *root, struct bytes *out)
{
    size_t collections_max = sizeof root->collection + sizeof root->earlier_collections + sizeof root->earlier_through;
    size_t fields_max = ROOT_BYTES + sizeof root->name + sizeof root->replication + sizeof root->parent_pin + collections_max;
    size_t arrays = (size_t)root->range_count * RANGE_BYTES + (size_t)root->dead.count * RUN_BYTES +
                    (size_t)root->lists.count * LIST_BYTES;
    size_t plans = PLANS_BYTES + (size_t)root->plans.summary.count * PLAN_BYTES + (size_t)root->plans.use_count * USE_BYTES;
    char *w = begin_needle(fields_max + arrays + plans, out);

    if (w == NULL)
        return DFS_ENOMEM;
    put_fields(&w, root);
    put_ranges(&w, root);
    put_runs(&w, root->dead.v, root->dead.count);
    put_lists(&w, &root->lists);
    if (root->plans.summary.count != 0)
        put_plans(&w, &root->plans);
    end_needle(root, JOURNAL_ROOT, w, out);
    return 0;
}

int journal_root_decode(struct bytes needle, struct journal_root *out)
{
    struct journal_header h;
    struct reader r = {0};
    int rc = journal_header_decode(needle, &h, &r.rest);

    if (rc != 0)
        return rc;
    struct journal_root root = {.id = h.journal_id, .epoch = h.epoch, .version = h.number};
    expect(&r, h.kind == JOURNAL_ROOT);
    take_fields(&r, h.has_collection, &root);
    expect(&r, h.is_fs_root == (root.kind == JOURNAL_KIND_FS));
    rc = take_ranges(&r, &root);
    if (rc == 0)
        rc = take_runs(&r, UINT32_MAX - 1, &root.dead);
    if (rc == 0)
        rc = take_lists(&r, &root.lists);
    if (rc == 0 && h.has_plans)
        rc = take_plans(&r, root.kind, &root.plans);
    if (rc == 0)
        rc = verdict(&r);
    if (rc == 0)
        *out = root;
    else
        journal_root_release(&root);
    return rc;
}

void journal_root_release(struct journal_root *root)
{
    free(root->ranges);
    free(root->dead.v);
    free(root->lists.v);
    free(root->pins.v);
    plan_table_release(&root->plans);
    *root = (struct journal_root){0};
}

bool journal_root_may_have_tail(const struct journal_root *root)
{
    for (uint32_t i = 0; i < root->range_count; i++)
        if (root->ranges[i].kind != RANGE_BLOBS)
            return true;
    return false;
}
