/* Goes through the tables from the oldest to the newest, and keeps those that are new or overlap one that it has kept. */
#include "gateway/map/new_tables.h"

#include <stdlib.h>

#include "gateway/map/manifest.h"

static bool overlaps(const struct lsm_table *a, const struct lsm_table *b)
{
    return lsm_compare(a->first, b->last) <= 0 && lsm_compare(b->first, a->last) <= 0;
}

/* Whether a table of that level overlaps an older one.  In level 0, the first `older_count` tables are older. */
static bool may_hide_entries(const struct lsm_manifest *m, uint32_t level, uint32_t older_count, const struct lsm_table *t)
{
    for (uint32_t i = 0; level == 0 && i < older_count; i++)
        if (overlaps(t, m->levels[0].v[i]))
            return true;
    for (const struct lsm_level *lower = m->levels + level + 1; lower < m->levels + LSM_LEVELS; lower++) {
        uint32_t at = lsm_tables_find(lower->v, lower->count, t->first);

        if (at < lower->count && overlaps(t, lower->v[at]))
            return true;
    }
    return false;
}

int map_manifest_of_new_tables(struct bytes manifest, bool (*is_known)(const void *arg, const struct fid *table), const void *arg,
                               struct bytes *out)
{
    struct lsm_manifest m;
    struct lsm_buffer encoded = {0};
    int rc = lsm_manifest_decode(manifest, &m);

    if (rc != 0)
        return rc;
    for (uint32_t number = LSM_LEVELS; number-- > 0;) {
        struct lsm_level *level = &m.levels[number];
        uint32_t kept = 0;

        for (uint32_t i = 0; i < level->count; i++) {
            struct lsm_table *t = level->v[i];

            if (!is_known(arg, &t->needle.fid) || may_hide_entries(&m, number, kept, t))
                level->v[kept++] = t;
            else
                free(t);
        }
        level->count = kept;
    }
    rc = lsm_manifest_encode(&m, &encoded);
    lsm_manifest_release(&m);
    if (rc != 0) {
        lsm_buffer_release(&encoded);
        return rc;
    }
    *out = bytes_of(encoded.p, encoded.n);
    return 0;
}
