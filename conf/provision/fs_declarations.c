/* Reads the section [fs NAME]. */
#include "conf/provision/fs_declarations.h"

#include "conf/owner.h"
#include "conf/provision/sections.h"
#include "gateway/fs/base/call.h"
#include "gateway/journal/root.h"
#include "gateway/map/partitions/partitions.h"
#include "needle/array.h"

static struct fs_declaration *section_of(const struct line *l)
{
    struct fs_declarations *all = l->reader;

    return &all->items[all->count - 1];
}

static int begin_file_system(void *reader, char *name, const char *where)
{
    struct fs_declarations *all = reader;

    if (!fs_is_valid_name(name))
        return mistake(where, "the name of a file system has " FS_SYSTEM_NAME_RULE);
    for (uint32_t i = 0; i < all->count; i++)
        if (strcmp(all->items[i].name, name) == 0)
            return mistake(where, "'%s' is already declared at %s", name, all->items[i].where);
    if (all->count == PARTITIONS_MAX - 1)
        return mistake(where, "a cluster has at most %u file systems", PARTITIONS_MAX - 1);
    struct fs_declaration d = {.name = strdup(name), .where = strdup(where)};

    if (d.name == NULL || d.where == NULL || !ARRAY_RESERVE(all->items, all->cap, all->count + 1)) {
        free(d.name);
        free(d.where);
        return mistake(NULL, "out of memory");
    }
    all->items[all->count++] = d;
    return 0;
}

static int read_quota(const struct line *l)
{
    section_of(l)->sets_quota = true;
    return line_read_quota(l, &section_of(l)->quota_bytes);
}

static int read_files(const struct line *l)
{
    section_of(l)->sets_files = true;
    return line_read_number(l, 0, INT64_MAX, &section_of(l)->quota_files);
}

static int read_owner(const struct line *l)
{
    struct fs_declaration *d = section_of(l);

    return owner_parse(l->value, &d->uid, &d->gid) ? 0 : mistake(l->where, "write `owner` as two numbers, such as 1000:1000");
}

static int read_plan(const struct line *l)
{
    struct snapshot_plan *plan = &section_of(l)->plans[l->setting->detail];
    char why[PLAN_WHY_MAX];

    section_of(l)->sets_plan[l->setting->detail] = true;
    plan->scope = l->setting->detail == DECLARED_WHOLE ? 0 : PLAN_EACH_SCOPE;
    if (!plan_parse(l->value, plan)) {
        struct bytes wrong = plan_find_mistake(l->value);

        return mistake(l->where, PLAN_SYNTAX, (int)wrong.n, wrong.p);
    }
    if (!plan_fits(&(struct journal_root){.kind = JOURNAL_KIND_FS}, plan, 0, why))
        return mistake(l->where, "%s", why);
    return 0;
}

static int read_confirmation(const struct line *l)
{
    return line_read_switch(l, &section_of(l)->may_shorten_plans);
}

int fs_declarations_read(struct fs_server_options *o)
{
    static const struct setting settings[] = {
        {"quota", read_quota, 0, SETTING_ONCE},
        {"files", read_files, 0, SETTING_ONCE},
        {"owner", read_owner, 0, SETTING_ONCE},
        {"snapshotPlan", read_plan, DECLARED_WHOLE, SETTING_ONCE},
        {"subvolumePlan", read_plan, DECLARED_EACH_SUBVOLUME, SETTING_ONCE},
        {"shortenPlan", read_confirmation, 0, SETTING_ONCE},
        {0},
    };
    static const struct section_kind kinds[] = {{"fs", "NAME", begin_file_system, NULL, settings}, {0}};

    return sections_read(kinds, "; keys and buckets are declared with -s3.provision", o->provision_file, FS_PROVISION_TEXT,
                         &o->declared);
}

void fs_declarations_release(struct fs_declarations *d)
{
    for (uint32_t i = 0; i < d->count; i++) {
        free(d->items[i].name);
        free(d->items[i].where);
    }
    free(d->items);
    *d = (struct fs_declarations){0};
}
