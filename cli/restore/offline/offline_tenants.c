/* Chooses a state for each damaged tenant first, and changes the partition only if all of them have one. */
#include "cli/restore/offline/offline_tenants.h"

#include "cli/admin/tool_run.h"
#include "cli/backup/backup_pins.h"
#include "cli/restore/offline/rollback.h"
#include "cli/restore/saved_check.h"
#include "cli/restore/whole_state.h"
#include "gateway/journal/pin_scope.h"
#include "needle/label.h"
#include "net/text/reporter.h"

#define TOOL "restore"

/* A backup without a record of its outdated volumes looks the same after an outage and after a volume was written off.  The time of
 * its last complete run stands still in both cases.  An outage may last a weekend, and a longer step back needs consent. */
#define UNRECORDED_OUTAGE_MAX_S (UINT64_C(3) * 24 * 3600)

struct plan {
    struct restore_source *source;
    struct journal_root *root;
    struct backup_reader *reader;
    struct tenants damaged;
    const struct journal_pin **states; /* for each of those; NULL: it becomes empty */
    struct earlier_files *files;
    struct unbound_buckets unbound;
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
    tool_complain(TOOL, "warning: the last backup could not save %s, so it is restored as it was at %s", address_of(t).text,
                  phrase_time(saved_s).text);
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
    int rc = whole_state_survey(p->reader, p->root, &p->root->manifest, list);

    for (size_t i = 0; i < list->count; i++)
        if (list->v[i].damage != 0)
            list->v[kept++] = list->v[i];
    list->count = kept;
    p->states = calloc(kept + 1, sizeof(const struct journal_pin *));
    return p->states == NULL ? DFS_ENOMEM : rc;
}

/* Adds the number of tenants that get this state to *found. */
static int try_state(struct plan *p, const struct journal_pin *pin, size_t *found)
{
    struct tenants earlier = {0};
    int rc = whole_state_survey(p->reader, p->root, &pin->manifest, &earlier);

    for (size_t i = 0; i < p->damaged.count && rc == 0; i++) {
        if (p->states[i] != NULL || tenants_damage_of(&earlier, p->damaged.v[i].id) != 0)
            continue;
        p->states[i] = pin;
        (*found)++;
    }
    free(earlier.v);
    return rc;
}

/* A tenant that is newer than the last complete run was last known to be whole when it was empty.  If the backup does not record
 * its outdated volumes, only a recent earlier state shows that there was an outage at all. */
static int choose_states(struct plan *p)
{
    uint64_t complete_s = backup_reader_times(p->reader).complete_s, newest_s = 0;
    bool has_record = restore_source_records_outages(p->source);
    size_t found = 0;

    for (uint32_t i = p->root->pins.count; i-- > 0 && found < p->damaged.count;) {
        const struct journal_pin *pin = &p->root->pins.v[i];

        if (backup_pin_owner(pin) == NULL)
            continue;
        newest_s = max_u64(newest_s, pin->created_s);
        if (pin->checkpoint == p->root->checkpoint || (!has_record && newest_s - pin->created_s > UNRECORDED_OUTAGE_MAX_S))
            continue;
        int rc = try_state(p, pin, &found);

        if (rc != 0)
            return rc;
    }
    for (size_t i = 0; i < p->damaged.count; i++)
        if (p->states[i] == NULL && (!has_record || complete_s == 0 || p->damaged.v[i].created_s < complete_s))
            return DFS_ENOTFOUND;
    return has_record || found > 0 ? 0 : DFS_ENOTFOUND;
}

/* ---- the change ---- */

/* For the tenants that get the state of this pin, or for NULL none. */
static int roll_back_to(const struct plan *p, const struct rollback *kind, struct map_edit *e, const struct journal_pin *pin)
{
    struct journal_root state = *p->root;
    struct saved_map *source = NULL;
    struct id_set ids = {0};
    int rc = 0;

    for (size_t i = 0; i < p->damaged.count && rc == 0; i++)
        if (p->states[i] == pin)
            rc = id_set_add(&ids, p->damaged.v[i].id);
    if (rc == 0 && ids.count > 0 && pin != NULL) {
        state.manifest = pin->manifest;
        rc = saved_map_open_root(p->reader, &state, &source);
    }
    if (rc == 0 && ids.count > 0)
        rc = kind->roll_back(e, source, &ids);
    saved_map_close(source);
    free(ids.v);
    return rc;
}

/* A subvolume that becomes empty has nothing to publish. */
static int note_earlier_files(const struct plan *p)
{
    int rc = 0;

    for (size_t i = 0; i < p->damaged.count && rc == 0; i++)
        if (p->states[i] != NULL)
            rc = earlier_files_add(p->files, p->root, p->damaged.v[i].id, p->states[i]);
    return rc;
}

static int edit_partition(struct plan *p, struct map_edit *e, bool *has_dropped_trash)
{
    const struct rollback *kind = p->root->kind == JOURNAL_KIND_FS ? &subvolume_rollback : &bucket_rollback;
    int rc = roll_back_to(p, kind, e, NULL);

    for (uint32_t i = 0; i < p->root->pins.count && rc == 0; i++)
        rc = roll_back_to(p, kind, e, &p->root->pins.v[i]);
    if (rc == 0)
        rc = kind->drop_lacking_trash(e, has_dropped_trash);
    if (rc == 0 && p->root->kind == JOURNAL_KIND_FS)
        rc = note_earlier_files(p);
    else if (rc == 0)
        rc = earlier_files_unbind(p->files, p->reader, e, &p->unbound);
    return rc != 0 ? rc : map_edit_commit(e);
}

static void name_damaged(const struct plan *p)
{
    for (size_t i = 0; i < p->damaged.count; i++) {
        const struct tenant *t = &p->damaged.v[i];

        if (p->states[i] != NULL)
            name_tenant(t, p->states[i]->created_s);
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

        if ((scope != 0 && scope != t->id) || (p->states[i] != NULL && snapshot->checkpoint <= p->states[i]->checkpoint))
            continue;
        if (list.count == 0)
            rc = whole_state_survey(p->reader, p->root, &snapshot->manifest, &list);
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

int offline_tenants_roll_back(struct earlier_files *files, struct restore_source *source, struct journal_root *root,
                              const struct needle_access *access)
{
    struct plan p = {.source = source, .root = root, .files = files};
    struct map_edit edit = {.root = root, .access = access, .find = {find_needle, source}};
    bool has_dropped_trash = false;
    int rc = backup_reader_of_source(source, &p.reader);

    if (rc == 0)
        rc = saved_map_open_root(p.reader, root, &edit.map);
    if (rc == 0)
        rc = saved_map_visit_content(edit.map, root->kind, &(struct needle_visitor){find_unless_outdated, source});
    if (rc == 0)
        rc = list_damaged(&p);
    if (rc == 0)
        rc = choose_states(&p);
    if (rc == 0)
        rc = edit_partition(&p, &edit, &has_dropped_trash);
    if (rc == 0) {
        name_damaged(&p);
        unbound_buckets_warn(&p.unbound, true);
        drop_damaged_snapshots(&p);
    }
    if (rc == 0 && has_dropped_trash)
        tool_complain(TOOL, "warning: the last backup could not save a part of the trash or of the open uploads of %s",
                      journal_label(root->name, root->id).text);
    map_edit_release(&edit);
    saved_map_close(edit.map);
    backup_reader_close(p.reader);
    free(p.damaged.v);
    free(p.unbound.v);
    free((void *)p.states);
    return rc == DFS_EEXIST ? DFS_ENOTFOUND : rc;
}

static int ignore_needle(void *arg, const struct fid *fid)
{
    (void)arg;
    (void)fid;
    return 0;
}

/* The rows of buckets name no content, so content that is missing must not leave a bucket bound. */
int offline_tenants_unbind(const struct earlier_files *files, struct restore_source *source, struct journal_root *root,
                           const struct needle_access *access)
{
    struct map_edit edit = {.root = root, .access = access, .find = {ignore_needle, NULL}};
    struct unbound_buckets unbound = {0};
    struct backup_reader *reader = NULL;

    if (files->count == 0)
        return 0;
    int rc = backup_reader_of_source(source, &reader);

    if (rc == 0)
        rc = saved_map_open_root(reader, root, &edit.map);
    if (rc == 0)
        rc = earlier_files_unbind(files, reader, &edit, &unbound);
    if (rc == 0 && unbound.count > 0)
        rc = map_edit_commit(&edit);
    unbound_buckets_warn(&unbound, rc == 0);
    free(unbound.v);
    map_edit_release(&edit);
    saved_map_close(edit.map);
    backup_reader_close(reader);
    return rc;
}

int offline_tenants_name(struct earlier_files *files, struct restore_source *source, const struct journal_root *root,
                         const struct journal_pin *pin)
{
    struct backup_reader *reader = NULL;
    struct tenants list = {0};
    int rc = backup_reader_of_source(source, &reader);

    if (rc == 0)
        rc = whole_state_survey(reader, root, &root->manifest, &list);
    if (rc != DFS_ENOMEM) /* the check of the partition reports its damage */
        rc = root->kind == JOURNAL_KIND_MAP ? earlier_files_add(files, root, 0, pin) : 0;
    for (size_t i = 0; i < list.count && rc == 0; i++) {
        if (list.v[i].damage == 0)
            name_tenant(&list.v[i], pin->created_s);
        if (root->kind == JOURNAL_KIND_FS)
            rc = earlier_files_add(files, root, list.v[i].id, pin);
    }
    free(list.v);
    backup_reader_close(reader);
    return rc;
}
