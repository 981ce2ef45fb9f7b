/* Growth counts before an item is restored, and what it frees only afterwards. */
#include "cli/restore/quota_plan.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"

struct planned_usage {
    uint64_t subvolume; /* 0: the file system */
    char name[FS_SYSTEM_NAME_MAX + FS_SUBVOLUME_NAME_MAX + 2];
    uint64_t bytes, files, quota_bytes, quota_files;
};

static struct planned_usage *find_locked(const struct quota_plan *p, uint64_t subvolume)
{
    for (size_t i = 0; i < p->count; i++)
        if (p->v[i].subvolume == subvolume)
            return &p->v[i];
    return NULL;
}

static int read_file_system(struct worker *w, const struct tree_copy *t, struct planned_usage *out)
{
    Fs__Result *result;

    if (fs_admin_get_file_system(&w->cluster, &t->target, &result) != 0)
        return worker_call_failed(w);
    snprintf(out->name, sizeof out->name, "%s", t->target.name);
    out->bytes = result->counters->bytes;
    out->files = result->counters->files;
    out->quota_bytes = result->file_system->quota_bytes;
    out->quota_files = result->file_system->quota_files;
    return 0;
}

static int read_subvolume(struct worker *w, const struct tree_copy *t, struct planned_usage *out)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .id = out->subvolume);
    Fs__Result *result;
    int rc = tree_call(w, t, FS_CALL(GET_SUBVOLUME, get_subvolume, get), 0, &result);

    if (rc != 0)
        return rc;
    const Fs__Subvolume *s = result->subvolumes[0];

    snprintf(out->name, sizeof out->name, "%s/%s", t->target.name, s->name);
    out->bytes = s->counters->bytes;
    out->files = s->counters->files;
    out->quota_bytes = s->quota_bytes;
    out->quota_files = s->quota_files;
    return 0;
}

static int load_locked(struct worker *w, const struct tree_copy *t, struct quota_plan *p, uint64_t subvolume)
{
    struct planned_usage usage = {.subvolume = subvolume};

    if (find_locked(p, subvolume) != NULL)
        return 0;
    int rc = subvolume != 0 ? read_subvolume(w, t, &usage) : read_file_system(w, t, &usage);
    if (rc != 0)
        return rc;
    if (!ARRAY_RESERVE(p->v, p->cap, p->count + 1))
        return DFS_ENOMEM;
    p->v[p->count++] = usage;
    return 0;
}

static uint64_t growth(int64_t change)
{
    return change > 0 ? (uint64_t)change : 0;
}

/* EDQUOT. */
static int check_quota(struct worker *w, const char *name, const char *option, uint64_t quota, uint64_t used, int64_t change)
{
    uint64_t needed = used + growth(change);

    if (quota == 0 || change <= 0 || needed <= quota)
        return 0;
    worker_set_cause(w, "%s: remove files, or raise the quota at least with `dfs fs set %s -%s %" PRIu64 "`", strerror(EDQUOT),
                     name, option, needed);
    w->lacks_space = true;
    return EDQUOT;
}

static int check_locked(struct worker *w, const struct planned_usage *u, struct quota_need need)
{
    int rc = check_quota(w, u->name, "quota", u->quota_bytes, u->bytes, need.bytes);

    if (rc != 0)
        return rc;
    return check_quota(w, u->name, "files", u->quota_files, u->files, need.files);
}

static bool is_affected(const struct planned_usage *u, struct quota_need need)
{
    return u->subvolume == 0 || u->subvolume == need.subvolume;
}

int quota_plan_reserve(struct worker *w, const struct tree_copy *t, struct quota_plan *p, struct quota_need need)
{
    if (t->target.id == 0) /* a dry run has not created it, and its quotas would be made to fit */
        return 0;
    pthread_mutex_lock(&p->lock);
    int rc = load_locked(w, t, p, 0);

    if (rc == 0)
        rc = load_locked(w, t, p, need.subvolume);
    for (size_t i = 0; rc == 0 && i < p->count; i++)
        if (is_affected(&p->v[i], need))
            rc = check_locked(w, &p->v[i], need);
    for (size_t i = 0; rc == 0 && i < p->count; i++) {
        if (is_affected(&p->v[i], need)) {
            p->v[i].bytes += growth(need.bytes);
            p->v[i].files += growth(need.files);
        }
    }
    pthread_mutex_unlock(&p->lock);
    return rc;
}

void quota_plan_settle(struct quota_plan *p, struct quota_need need, bool is_restored)
{
    uint64_t freed_bytes = growth(is_restored ? -need.bytes : need.bytes);
    uint64_t freed_files = growth(is_restored ? -need.files : need.files);

    pthread_mutex_lock(&p->lock);
    for (struct planned_usage *u = p->v; u != NULL && u < p->v + p->count; u++) {
        if (is_affected(u, need)) {
            u->bytes -= min_u64(freed_bytes, u->bytes);
            u->files -= min_u64(freed_files, u->files);
        }
    }
    pthread_mutex_unlock(&p->lock);
}

void quota_plan_clear(struct quota_plan *p)
{
    free(p->v);
    p->v = NULL;
    p->count = 0;
    p->cap = 0;
}
