/* Surveys the tenants of each state, from the newest to the oldest. */
#include "cli/restore/whole_state.h"

#include <stdlib.h>

#include "cli/backup/backup_pins.h"
#include "cli/restore/saved_map.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"

struct row_visit {
    row_taker *take;
    void *arg;
};

static int visit_row(void *visit, struct arena *, struct saved_row row)
{
    const struct row_visit *v = visit;

    return v->take(v->arg, row.key, row.value);
}

static int scan_saved(void *map, char type, row_taker *take, void *arg)
{
    return saved_map_each(map, bytes_of(&type, 1), visit_row, &(struct row_visit){take, arg});
}

static int find_in_backup(void *reader, const struct fid *fid)
{
    int rc = backup_reader_find(reader, fid);

    return rc == DFS_ENOVOLUME ? DFS_ENOTFOUND : rc;
}

int whole_state_survey(struct backup_reader *tables, enum journal_kind kind, const struct journal_needle *manifest,
                       struct backup_reader *content, struct tenants *out)
{
    const struct needle_visitor find = {content != NULL ? find_in_backup : NULL, content};
    struct saved_map *map = NULL;
    int rc = saved_map_open_at(tables, manifest, &map);

    if (rc == 0)
        rc = tenants_survey(&(struct tenant_source){kind, map, scan_saved, find}, out);
    saved_map_close(map);
    return rc;
}

static bool has_subvolumes(const struct tenants *list)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->v[i].id != 0 && !list->v[i].is_removed)
            return true;
    return false;
}

/* The root of a file system with subvolumes belongs to no single tenant. */
static bool has_address(const struct tenants *list, const struct tenant *t, const char *address)
{
    size_t n = strlen(t->address);

    if (strncmp(address, t->address, n) != 0 || (address[n] != '\0' && address[n] != '/'))
        return false;
    bool is_top = address[n + strspn(address + n, "/")] == '\0';

    return t->id != 0 || !is_top || !has_subvolumes(list);
}

/* Subvolumes come after the rest of their file system, so the last match is the closest. */
static const struct tenant *tenant_of(const struct tenants *list, const char *address)
{
    for (size_t i = list->count; i-- > 0;)
        if (!list->v[i].is_removed && has_address(list, &list->v[i], address))
            return &list->v[i];
    return NULL;
}

static const struct journal_pin *find_best_pin(struct backup_reader *reader, const struct journal_root *root,
                                               const struct tenant *t)
{
    const struct journal_pin *best = NULL;
    uint64_t least_damage = t->damage;

    for (uint32_t i = root->pins.count; i-- > 0 && least_damage != 0;) {
        const struct journal_pin *pin = &root->pins.v[i];
        struct tenants earlier = {0};

        if (backup_pin_owner(pin) == NULL || pin->checkpoint == root->checkpoint)
            continue;
        if (whole_state_survey(reader, root->kind, &pin->manifest, reader, &earlier) == 0 &&
            tenants_damage_of(&earlier, t->id) < least_damage) {
            least_damage = tenants_damage_of(&earlier, t->id);
            best = pin;
        }
        free(earlier.v);
    }
    return best;
}

static const struct journal_pin *find_in_partition(struct backup_reader *reader, const struct journal_root *root,
                                                   const char *address)
{
    const struct journal_pin *pin = NULL;
    const struct tenant *t = NULL;
    struct tenants newest = {0};

    if (whole_state_survey(reader, root->kind, &root->manifest, reader, &newest) == 0)
        t = tenant_of(&newest, address);
    if (t != NULL)
        pin = find_best_pin(reader, root, t);
    free(newest.v);
    return pin;
}

struct whole_state whole_state_find(struct backup_reader *reader, const struct saved_journals *journals, const char *address)
{
    for (struct journal_root *root = journals->roots; root < journals->roots + journals->count; root++) {
        if (!journal_kind_is_map(root->kind) || !backup_pins_have_earlier(root))
            continue;
        const char *service = journal_service(root->kind);

        if (strncmp(address, service, strlen(service)) != 0)
            continue;
        const struct journal_pin *pin = find_in_partition(reader, root, address);

        if (pin != NULL)
            return (struct whole_state){root, pin};
    }
    return (struct whole_state){0};
}
