/* Keeps the tenants in a sorted array, and their uncommitted bytes for two periods. */
#include "gateway/fs/store/tenants.h"

#include "gateway/fs/store/clients.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/sys/clock.h"

struct fs_tenant *fs_tenant_find(const struct fs_tenants *all, uint64_t subvolume)
{
    uint32_t i = lower_bound_u64(all->v, sizeof *all->v, all->count, subvolume);

    return i < all->count && all->v[i].subvolume == subvolume ? &all->v[i] : NULL;
}

static void release_tenant(struct fs_tenant *tenant)
{
    readers_release(&tenant->reported);
    readers_release(&tenant->census);
}

static struct fs_tenant *add(struct fs_tenants *all, uint64_t subvolume)
{
    uint64_t now_ms = clock_mono_ms();
    uint32_t kept = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        if (now_ms - all->v[i].used_ms < FS_CLIENT_EXPIRY_MS)
            all->v[kept++] = all->v[i];
        else
            release_tenant(&all->v[i]);
    }
    all->count = kept;
    if (!ARRAY_RESERVE(all->v, all->cap, all->count + 1))
        return NULL;
    uint32_t at = lower_bound_u64(all->v, sizeof *all->v, all->count, subvolume);
    const struct fs_tenant tenant = {
        .subvolume = subvolume, .reported.slots_max = FS_TENANT_REPORT_SLOTS, .census.slots_max = FS_TENANT_REPORT_SLOTS};

    ARRAY_INSERT(all->v, all->count, at, tenant);
    return &all->v[at];
}

struct fs_tenant *fs_tenant_use(struct fs_tenants *all, uint64_t subvolume)
{
    struct fs_tenant *tenant = fs_tenant_find(all, subvolume);

    if (tenant == NULL)
        tenant = add(all, subvolume);
    if (tenant != NULL)
        tenant->used_ms = clock_mono_ms();
    return tenant;
}

bool fs_tenant_admit_needle(struct fs_tenant *tenant, uint32_t bytes, uint64_t limit_bytes)
{
    uint64_t periods = (clock_mono_ms() - tenant->period_ms) / FS_UNCOMMITTED_MS;

    if (periods != 0) {
        tenant->earlier_uncommitted_bytes = periods == 1 ? tenant->uncommitted_bytes : 0;
        tenant->uncommitted_bytes = 0;
        tenant->period_ms += periods * FS_UNCOMMITTED_MS;
    }
    if (tenant->earlier_uncommitted_bytes + tenant->uncommitted_bytes + bytes > limit_bytes)
        return false;
    tenant->uncommitted_bytes += bytes;
    return true;
}

/* The current period goes first, so that the needles that were never committed grow old. */
void fs_tenant_settle_needle(struct fs_tenant *tenant, uint32_t bytes)
{
    uint64_t recent_bytes = min_u64(bytes, tenant->uncommitted_bytes);

    tenant->uncommitted_bytes -= recent_bytes;
    tenant->earlier_uncommitted_bytes -= min_u64(bytes - recent_bytes, tenant->earlier_uncommitted_bytes);
}

void fs_tenants_release(struct fs_tenants *all)
{
    for (uint32_t i = 0; i < all->count; i++)
        release_tenant(&all->v[i]);
    free(all->v);
    *all = (struct fs_tenants){0};
}
