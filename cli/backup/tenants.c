/* Lists the tenants first, and then attributes each missing needle to one.  A row that cannot be decoded is left to the service's
 * check. */
#include "cli/backup/tenants.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/store/rows.h"
#include "gateway/s3/store/rows.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/pb/s3.pb-c.h"

struct survey {
    const struct tenant_source *source;
    struct tenants *tenants;
    uint64_t *contents; /* of a file system, which lack a needle; in ascending order */
    size_t content_count, content_cap;
};

static struct tenant *tenants_find(const struct tenants *list, uint64_t id)
{
    return list->count > 0 ? bsearch(&id, list->v, list->count, sizeof *list->v, order_by_u64) : NULL;
}

uint64_t tenants_damage_of(const struct tenants *list, uint64_t id)
{
    const struct tenant *t = tenants_find(list, id);

    return t != NULL ? t->damage : UINT64_MAX;
}

/* The rows come in the order of the ids. */
static int add_tenant(struct tenants *list, uint64_t id, uint64_t created_s, const char *prefix, const char *name)
{
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    struct tenant *t = &list->v[list->count];

    *t = (struct tenant){.id = id, .created_s = created_s};
    snprintf(t->address, sizeof t->address, "%.*s/%.*s", (int)JOURNAL_NAME_MAX, prefix, (int)FS_SUBVOLUME_NAME_MAX, name);
    list->count++;
    return 0;
}

/* ---- S3 ---- */

static int take_bucket(void *survey, struct bytes key, struct bytes value)
{
    struct survey *s = survey;
    struct arena arena = {0};
    const S3__Bucket *bucket = arena_unpack(&arena, &s3__bucket__descriptor, value);
    int rc = 0;

    if (key.n == ROW_HEAD_BYTES && bucket != NULL && bucket->entry != NULL)
        rc = add_tenant(s->tenants, be64_get(key.p + 1), bucket->entry->created_s, "s3:/", bucket->entry->name);
    arena_release(&arena);
    return rc;
}

static int take_s3_content(void *survey, struct bytes key, struct bytes value)
{
    const struct survey *s = survey;
    struct tenant *t = key.n >= ROW_HEAD_BYTES ? tenants_find(s->tenants, be64_get(key.p + 1)) : NULL;
    struct needle_visitor find = s->source->find;

    if (t == NULL)
        return 0;
    int rc = visit_s3_row(&find, key, value);

    if (rc != DFS_ENOTFOUND)
        return rc;
    t->damage++;
    return 0;
}

/* ---- file systems ---- */

static int take_file_system(void *survey, struct bytes key, struct bytes value)
{
    struct survey *s = survey;
    struct arena arena = {0};
    Fs__FileSystem *system;
    int rc = fs_system_decode(&arena, value, &system);

    if (rc == 0 && key.n == 1)
        rc = add_tenant(s->tenants, 0, system->created_ms / 1000, "fs:/", system->entry->name);
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

static int take_subvolume(void *survey, struct bytes key, struct bytes value)
{
    struct survey *s = survey;
    struct arena arena = {0};
    Fs__Subvolume *subvolume;
    int rc = fs_subvolume_decode(&arena, key, value, &subvolume);

    if (rc == 0 && subvolume->state != FS__STATE__SWEEPING && s->tenants->count > 0) {
        const struct tenant system = s->tenants->v[0];

        rc = add_tenant(s->tenants, subvolume->id, subvolume->created_ms / 1000, system.address, subvolume->name);
        if (rc == 0)
            s->tenants->v[s->tenants->count - 1].is_removed = subvolume->state == FS__STATE__REMOVED;
    }
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

static int take_needle(void *survey, struct bytes key, struct bytes value)
{
    struct survey *s = survey;
    struct content_needle needle;
    int rc = content_needle_decode(key, value, &needle);

    if (!needle.is_valid || (s->content_count > 0 && s->contents[s->content_count - 1] == needle.content))
        return rc;
    rc = s->source->find.visit(s->source->find.arg, &needle.fid);
    if (rc != DFS_ENOTFOUND)
        return rc;
    if (!ARRAY_RESERVE(s->contents, s->content_cap, s->content_count + 1))
        return DFS_ENOMEM;
    s->contents[s->content_count] = needle.content;
    s->content_count++;
    return 0;
}

static bool lacks_content(const struct survey *s, const Fs__InodeRow *row)
{
    bool is_in_trash = row->trash_ms != 0;

    return !is_in_trash && s->content_count > 0 &&
           bsearch(&row->content, s->contents, s->content_count, sizeof *s->contents, order_by_u64) != NULL;
}

static int take_inode(void *survey, struct bytes, struct bytes value)
{
    const struct survey *s = survey;
    struct arena arena = {0};
    struct tenant *t = NULL;
    Fs__InodeRow *row;
    int rc = fs_inode_decode(&arena, value, &row);

    if (rc == 0 && lacks_content(s, row))
        t = tenants_find(s->tenants, row->inode->subvolume);
    if (t != NULL)
        t->damage++;
    arena_release(&arena);
    return rc == DFS_ENOMEM ? rc : 0;
}

/* ---- both ---- */

/* Each list ends with an empty pass. */
struct pass {
    row_taker *take;
    char type;
    bool finds_damage;
};

static const struct pass s3_passes[] = {{take_bucket, ROW_BUCKET, false},
                                        {take_s3_content, ROW_OBJECT, true},
                                        {take_s3_content, ROW_VERSION, true},
                                        {take_s3_content, ROW_CHUNKS, true},
                                        {0}};
static const struct pass fs_passes[] = {{take_file_system, FS_ROW_SYSTEM, false},
                                        {take_subvolume, FS_ROW_SUBVOLUME, false},
                                        {take_needle, FS_ROW_NEEDLE, true},
                                        {take_inode, FS_ROW_INODE, true},
                                        {0}};

int tenants_survey(const struct tenant_source *source, struct tenants *out)
{
    struct survey s = {.source = source, .tenants = out};
    int rc = 0;

    CHECK(journal_kind_is_map(source->kind) && out->count == 0);
    for (const struct pass *p = source->kind == JOURNAL_KIND_FS ? fs_passes : s3_passes; p->take != NULL && rc == 0; p++)
        if (!p->finds_damage || source->find.visit != NULL)
            rc = source->scan(source->rows, p->type, p->take, &s);
    free(s.contents);
    return rc;
}
