/* Chooses a state for each damaged tenant first, and changes the partition only if all of them have one. */
#include "cli/restore/offline/offline_tenants.h"

#include "cli/admin/tool_run.h"
#include "cli/backup/backup_pins.h"
#include "cli/backup/point_holds.h"
#include "cli/restore/offline/rollback.h"
#include "cli/restore/saved_check.h"
#include "cli/restore/whole_state.h"
#include "gateway/journal/pin_scope.h"
#include "needle/array.h"
#include "needle/label.h"
#include "net/text/reporter.h"

#define TOOL "restore"

/* A backup without a record of its outdated volumes looks the same after an outage and after a volume was written off.  The time of
 * its last complete run stands still in both cases.  An outage may last a weekend, and a longer step back needs consent. */
#define UNRECORDED_OUTAGE_MAX_S (UINT64_C(3) * 24 * 3600)

/* An earlier state of the partition. */
struct state {
    struct journal_pin pin;       /* its tag is the time of the state (backup_pins.h) */
    struct backup_reader *tables; /* the restored point no longer has those of an earlier one */
};

struct plan {
    struct restore_source *source;
    struct journal_root *root;
    struct backup_reader *reader, *held[JOURNAL_HOLDS_MAX];
    uint32_t held_count;
    struct state *candidates; /* the newest first */
    size_t count, cap;
    struct tenants damaged;
    bool has_whole_tenant;
    const struct state **states; /* for each of those; NULL: it becomes empty */
    struct earlier_tenants *earlier;
    struct access_limits limits;
};

struct address {
    char text[TENANT_ADDRESS_MAX];
};

static struct address address_of(const struct tenant *t)
{
    struct address out;

    label_text(bytes_str(t->address), out.text, sizeof out.text);
    return out;
}

static void name_tenant(const struct tenant *t, uint64_t saved_s)
{
    tool_complain(TOOL, "warning: the last backup could not save %s%s, so it is restored as it was at %s",
                  t->is_removed ? "the removed " : "", address_of(t).text, phrase_time(saved_s).text);
}

/* ---- the earlier states ---- */

static int add_candidates(struct plan *p, const struct journal_root *root, struct backup_reader *tables)
{
    for (uint32_t i = root->pins.count; i-- > 0;) {
        struct state state = {root->pins.v[i], tables};
        size_t at = 0;

        if (backup_pin_owner(&state.pin) == NULL || state.pin.checkpoint >= p->root->checkpoint)
            continue;
        while (at < p->count && p->candidates[at].pin.checkpoint >= state.pin.checkpoint)
            at++;
        if (at > 0 && p->candidates[at - 1].pin.checkpoint == state.pin.checkpoint)
            continue;
        if (!ARRAY_RESERVE(p->candidates, p->cap, p->count + 1))
            return DFS_ENOMEM;
        state.pin.tag = backup_pin_state_s(&state.pin);
        ARRAY_INSERT(p->candidates, p->count, at, state);
    }
    return 0;
}

static int add_held_point(struct plan *p, struct backup_reader *point)
{
    struct saved_journals saved = {0};
    int rc = saved_journals_of_reader(point, &saved);
    const struct journal_root *root = saved_journals_find(&saved, p->root->id);

    p->held[p->held_count++] = point;
    backup_pins_mark_earlier(&saved);
    if (rc == 0 && root != NULL)
        rc = add_candidates(p, root, point);
    saved_journals_release(&saved);
    return rc;
}

/* The cluster drops the pin of a point after a day, so a longer outage needs the points that are held.  One that cannot be read
 * only leaves fewer states. */
static int list_candidates(struct plan *p)
{
    int rc = add_candidates(p, p->root, p->reader);

    for (uint32_t i = 0; i < JOURNAL_HOLDS_MAX && rc != DFS_ENOMEM && rc != DFS_ENOTFOUND; i++) {
        struct backup_reader *point;

        rc = backup_reader_of_hold(p->source, p->root->id, i, &point);
        if (rc == 0)
            rc = add_held_point(p, point);
    }
    return rc == DFS_ENOMEM ? rc : 0;
}

/* ---- the choice ---- */

static int find_needle(void *source, const struct fid *fid)
{
    return restore_source_find(source, fid);
}

static int find_unless_outdated(void *source, const struct fid *fid)
{
    int rc = restore_source_find(source, fid);

    return rc == DFS_ENOTFOUND && restore_source_may_be_outdated(source, fid->volume_id) ? 0 : rc;
}

static int list_damaged(struct plan *p)
{
    struct tenants *list = &p->damaged;
    size_t kept = 0;
    int rc = whole_state_survey(p->reader, p->root->kind, &p->root->manifest, p->reader, list);

    for (size_t i = 0; i < list->count; i++) {
        p->has_whole_tenant |= list->v[i].damage == 0 && !list->v[i].is_removed;
        if (list->v[i].damage != 0)
            list->v[kept++] = list->v[i];
    }
    list->count = kept;
    p->states = calloc(kept + 1, sizeof(const struct state *));
    return p->states == NULL ? DFS_ENOMEM : rc;
}

/* Such a file system has advanced only for the sake of its keys.  Otherwise the run would have kept its last whole state
 * (cli/backup/partition_choice.h), and that state needs no consent. */
static bool has_only_newer_keys(const struct plan *p)
{
    return p->root->kind == JOURNAL_KIND_FS && !p->has_whole_tenant && backup_pins_have_earlier(p->root);
}

/* Adds the number of tenants that get this state to *found. */
static int try_state(struct plan *p, const struct state *state, size_t *found)
{
    struct tenants earlier = {0};
    int rc = whole_state_survey(state->tables, p->root->kind, &state->pin.manifest, p->reader, &earlier);

    for (size_t i = 0; i < p->damaged.count && rc == 0; i++) {
        if (p->states[i] != NULL || tenants_damage_of(&earlier, p->damaged.v[i].id) != 0)
            continue;
        p->states[i] = state;
        (*found)++;
    }
    free(earlier.v);
    return rc;
}

/* A tenant that is newer than the last complete run was last known to be whole when it was empty, and a removed one is only trash.
 * If the backup does not record its outdated volumes, only a recent earlier state shows that there was an outage at all. */
static int choose_states(struct plan *p)
{
    const struct journal_pin *newest = backup_pin_of_state(p->root);
    uint64_t complete_s = backup_reader_times(p->reader).complete_s, newest_s = newest != NULL ? newest->created_s : 0;
    bool has_record = restore_source_records_outages(p->source) || has_only_newer_keys(p);
    size_t found = 0;
    int rc = 0;

    for (size_t i = 0; i < p->count && found < p->damaged.count && rc == 0; i++)
        if (has_record || p->candidates[i].pin.tag + UNRECORDED_OUTAGE_MAX_S >= newest_s)
            rc = try_state(p, &p->candidates[i], &found);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < p->damaged.count; i++) {
        const struct tenant *t = &p->damaged.v[i];

        if (p->states[i] == NULL && !t->is_removed && (!has_record || complete_s == 0 || t->created_s < complete_s))
            return DFS_ENOTFOUND;
    }
    return has_record || found > 0 ? 0 : DFS_ENOTFOUND;
}

/* The oldest of the held points is the last in which the partition was found whole. */
static void advise_earlier_point(const struct plan *p)
{
    for (size_t i = 0; i < p->damaged.count && p->held_count > 0; i++)
        if (!p->damaged.v[i].is_removed)
            tool_complain(TOOL, "this point lacks data of %s; an earlier one is restored with -at '%s'",
                          address_of(&p->damaged.v[i]).text,
                          phrase_time(backup_reader_times(p->held[p->held_count - 1]).point_s).text);
}

/* ---- the change ---- */

static int note_earlier_tenant(const struct plan *p, const struct map_edit *e, struct saved_map *source, size_t index)
{
    uint64_t id = p->damaged.v[index].id, removed_ms = UINT64_MAX;
    int rc = p->root->kind == JOURNAL_KIND_MAP ? bucket_first_removal(source, e->map, id, &removed_ms) : 0;

    return rc != 0 ? rc : earlier_tenants_add(p->earlier, p->root, id, p->states[index]->pin.tag, removed_ms);
}

/* For the tenants that get this state, or for NULL none.  Those become empty, and so have nothing to give away. */
static int roll_back_to(const struct plan *p, const struct rollback *kind, struct map_edit *e, const struct state *state)
{
    struct saved_map *source = NULL;
    struct id_set ids = {0};
    int rc = 0;

    for (size_t i = 0; i < p->damaged.count && rc == 0; i++) {
        if (p->states[i] != state)
            continue;
        rc = id_set_add(&ids, p->damaged.v[i].id);
        if (rc == 0 && state != NULL && source == NULL)
            rc = saved_map_open_at(state->tables, &state->pin.manifest, &source);
        if (rc == 0 && state != NULL)
            rc = note_earlier_tenant(p, e, source, i);
    }
    if (rc == 0 && ids.count > 0)
        rc = kind->roll_back(e, source, &ids);
    saved_map_close(source);
    free(ids.v);
    return rc;
}

static int edit_partition(struct plan *p, struct map_edit *e, bool *has_dropped_trash)
{
    const struct rollback *kind = p->root->kind == JOURNAL_KIND_FS ? &subvolume_rollback : &bucket_rollback;
    int rc = roll_back_to(p, kind, e, NULL);

    for (size_t i = p->count; i-- > 0 && rc == 0;)
        rc = roll_back_to(p, kind, e, &p->candidates[i]);
    if (rc == 0)
        rc = kind->drop_lacking_trash(e, has_dropped_trash);
    if (rc == 0 && p->root->kind == JOURNAL_KIND_MAP)
        rc = access_limits_apply(p->earlier, e, &p->limits);
    return rc != 0 ? rc : map_edit_commit(e);
}

static void name_damaged(const struct plan *p)
{
    for (size_t i = 0; i < p->damaged.count; i++) {
        const struct tenant *t = &p->damaged.v[i];

        if (p->states[i] != NULL)
            name_tenant(t, p->states[i]->pin.tag);
        else if (t->is_removed)
            tool_complain(TOOL, "warning: no backup could save the removed %s, so an undo restores it without its files",
                          address_of(t).text);
        else
            tool_complain(TOOL, "warning: no backup could save %s, so it is restored empty, as it was created at %s",
                          address_of(t).text, phrase_time(t->created_s).text);
    }
}

/* ---- snapshots ---- */

/* The first rolled back tenant of which the snapshot has a damaged state, or NULL. */
static const struct tenant *find_damage(const struct plan *p, const struct journal_pin *snapshot)
{
    const struct tenant *found = NULL;
    struct tenants list = {0};
    uint64_t scope = pin_scope(snapshot->name);
    int rc = 0;

    for (size_t i = 0; i < p->damaged.count && found == NULL && rc == 0; i++) {
        const struct tenant *t = &p->damaged.v[i];

        if ((scope != 0 && scope != t->id) || (p->states[i] != NULL && snapshot->checkpoint <= p->states[i]->pin.checkpoint))
            continue;
        if (list.count == 0)
            rc = whole_state_survey(p->reader, p->root->kind, &snapshot->manifest, p->reader, &list);
        if (tenants_damage_of(&list, t->id) != 0 && tenants_damage_of(&list, t->id) != UINT64_MAX)
            found = t;
    }
    free(list.v);
    return found;
}

/* A snapshot of the whole file system stays for the sake of the other tenants. */
static void drop_damaged_snapshots(const struct plan *p)
{
    struct id_set dropped = {0};

    for (uint32_t i = 0; i < p->root->pins.count; i++) {
        const struct journal_pin *pin = &p->root->pins.v[i];
        const struct tenant *t = pin_is_snapshot(pin->name) ? find_damage(p, pin) : NULL;

        if (t == NULL)
            continue;
        bool is_dropped = pin_scope(pin->name) != 0 && id_set_add(&dropped, i) == 0;

        tool_complain(TOOL, "warning: the snapshot '%.*s' lacks data of %s%s", (int)strcspn(pin->name, "+"), pin->name,
                      address_of(t).text, is_dropped ? ", and is not restored" : "");
    }
    while (dropped.count > 0)
        root_drop_pin(p->root, (uint32_t)dropped.v[--dropped.count]);
    free(dropped.v);
}

/* ---- a partition ---- */

static void release_plan(struct plan *p)
{
    while (p->held_count > 0)
        backup_reader_close(p->held[--p->held_count]);
    backup_reader_close(p->reader);
    free(p->candidates);
    free(p->damaged.v);
    free(p->limits.v);
    free((void *)p->states);
}

int offline_tenants_roll_back(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                              const struct needle_access *access)
{
    struct plan p = {.source = source, .root = root, .earlier = earlier};
    struct map_edit edit = {.root = root, .access = access, .find = {find_needle, source}};
    size_t earlier_count = earlier->count;
    bool has_dropped_trash = false;
    int rc = backup_reader_of_source(source, &p.reader);

    if (rc == 0)
        rc = saved_map_open_at(p.reader, &root->manifest, &edit.map);
    if (rc == 0)
        rc = list_damaged(&p);
    if (rc == 0)
        rc = list_candidates(&p);
    if (rc == 0 && !has_only_newer_keys(&p))
        rc = saved_map_visit_content(edit.map, root->kind, &(struct needle_visitor){find_unless_outdated, source});
    if (rc == 0)
        rc = choose_states(&p);
    if (rc == 0)
        rc = edit_partition(&p, &edit, &has_dropped_trash);
    if (rc == 0) {
        name_damaged(&p);
        access_limits_warn(&p.limits, true);
        drop_damaged_snapshots(&p);
    } else {
        earlier->count = earlier_count;
        advise_earlier_point(&p);
    }
    if (rc == 0 && has_dropped_trash)
        tool_complain(TOOL, "warning: the last backup could not save a part of the trash or of the open uploads of %s",
                      journal_label(root->name, root->id).text);
    map_edit_release(&edit);
    saved_map_close(edit.map);
    release_plan(&p);
    return rc == DFS_EEXIST ? DFS_ENOTFOUND : rc;
}

int offline_tenants_limit_access(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                                 const struct needle_access *access)
{
    struct map_edit edit = {.root = root, .access = access};
    struct access_limits limits = {0};
    struct backup_reader *reader = NULL;

    if (earlier->count == 0)
        return 0;
    int rc = backup_reader_of_source(source, &reader);

    if (rc == 0)
        rc = saved_map_open_at(reader, &root->manifest, &edit.map);
    if (rc == 0)
        rc = access_limits_apply(earlier, &edit, &limits);
    if (rc == 0 && limits.count > 0)
        rc = map_edit_commit(&edit);
    access_limits_warn(&limits, rc == 0);
    free(limits.v);
    map_edit_release(&edit);
    saved_map_close(edit.map);
    backup_reader_close(reader);
    return rc;
}

/* A tenant that is damaged in this state too is named with the one that it gets.  Only that case costs a scan. */
int offline_tenants_name(struct earlier_tenants *earlier, struct restore_source *source, const struct journal_root *root,
                         const struct journal_pin *pin)
{
    struct backup_reader *reader = NULL;
    struct tenants list = {0};
    bool may_be_damaged = source->may_lack_needles || backup_pins_have_earlier(root);
    int rc = backup_reader_of_source(source, &reader);

    if (rc == 0)
        rc = whole_state_survey(reader, root->kind, &root->manifest, may_be_damaged ? reader : NULL, &list);
    if (rc != DFS_ENOMEM) /* the check of the partition reports its damage */
        rc = earlier_tenants_add(earlier, root, ALL_TENANTS, backup_pin_state_s(pin), 0);
    if (rc == 0)
        earlier->v[earlier->count - 1].has_same_access = (pin->tag & BACKUP_TAG_OLD_ACCESS) == 0;
    for (size_t i = 0; i < list.count && rc == 0; i++)
        if (list.v[i].damage == 0 && !list.v[i].is_removed)
            name_tenant(&list.v[i], backup_pin_state_s(pin));
    free(list.v);
    backup_reader_close(reader);
    return rc;
}
