/* Every permit and every deferred write reads the limit from its row, so a new holder needs no other step. */
#include "gateway/fs/store/limits.h"

#include "gateway/client_load.h"
#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/store/store.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/throttles.h"
#include "net/sys/clock.h"

static const char *tenant_of(const struct fs_txn *t, const char *subvolume, char out[TENANT_NAME_MAX])
{
    return fs_tenant_name(t->system->entry->name, bytes_str(subvolume), out);
}

void fs_limit_apply(const struct fs_txn *t, const Fs__Subvolume *row)
{
    struct throttles *throttles = t->holder->store->throttles;
    struct rate_limit limit = {row->rate_bytes, row->iops};
    char tenant[TENANT_NAME_MAX];

    if (throttles != NULL)
        throttles_set(throttles, tenant_of(t, row->name, tenant), limit, clock_mono_ms());
}

static int load_and_apply(struct fs_txn *t, struct fs_subvolume **out)
{
    int rc = fs_subvolume_load(t, t->key->subvolume, out);

    if (rc == 0)
        fs_limit_apply(t, (*out)->row);
    return rc == ENOENT ? DFS_ECORRUPT : rc;
}

int fs_limit_add_to_permit(struct fs_txn *t, Fs__Key *permit)
{
    struct fs_subvolume *s;

    if (permit->subvolume == 0)
        return 0;
    int rc = load_and_apply(t, &s);

    if (rc != 0)
        return rc;
    permit->rate_bytes = s->row->rate_bytes;
    permit->iops = s->row->iops;
    return 0;
}

static bool is_limited(const struct fs_txn *t)
{
    return t->holder->store->throttles != NULL && t->key != NULL && t->key->subvolume != 0;
}

bool fs_limit_is_reached(const struct fs_txn *t, const Fs__Subvolume *row)
{
    char tenant[TENANT_NAME_MAX];

    if (!is_limited(t))
        return false;
    fs_limit_apply(t, row);
    return throttles_is_in_debt(t->holder->store->throttles, tenant_of(t, row->name, tenant), clock_mono_ms());
}

int fs_limit_check_deferral(struct fs_txn *t)
{
    struct fs_subvolume *s;

    if (!is_limited(t))
        return 0;
    int rc = fs_subvolume_load(t, t->key->subvolume, &s);

    if (rc != 0)
        return rc == ENOENT ? DFS_ECORRUPT : rc;
    return fs_limit_is_reached(t, s->row) ? FS_NOT_DEFERRED : 0;
}

void fs_limit_note_commit(const struct fs_txn *t, const Fs__Commit *commit)
{
    const struct fs_store *store = t->holder->store;
    struct tenant_counts counts = {.writes = 1};
    char tenant[TENANT_NAME_MAX];

    for (size_t i = 0; i < commit->n_extents; i++)
        counts.written_bytes += commit->extents[i]->data.len;
    if (counts.written_bytes == 0)
        return;
    struct throttle_claim claim = {.name = tenant_of(t, t->key->subvolume_name, tenant),
                                   .tokens = {.bytes = counts.written_bytes, .operations = 1}};

    client_load_add(store->load, (struct requester){.tenant = tenant}, &counts, clock_mono_ms());
    if (commit->defers && store->throttles != NULL)
        throttles_claim(store->throttles, &claim, clock_mono_ms());
}
