/* All entries of an inode are adjacent and have the same bytes.  A subvolume has a sum exactly while it has entries. */
#include "gateway/fs/store/unnamed_files.h"

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"

struct fs_unnamed_sum {
    uint64_t subvolume;
    uint32_t entries;
    struct fs_unnamed_usage usage;
};

static uint32_t first_of(const struct fs_unnamed_files *all, uint64_t inode)
{
    return lower_bound_u64(all->v, sizeof *all->v, all->count, inode);
}

static bool is_at(const struct fs_unnamed_files *all, uint32_t i, uint64_t inode)
{
    return i < all->count && all->v[i].inode == inode;
}

/* The index of the client's entry, or else the one after the inode's last. */
static uint32_t index_of(const struct fs_unnamed_files *all, uint64_t inode, uint64_t client)
{
    uint32_t i = first_of(all, inode);

    while (is_at(all, i, inode) && all->v[i].client != client)
        i++;
    return i;
}

/* NULL: the subvolume has no entry. */
static struct fs_unnamed_sum *find_sum(const struct fs_unnamed_files *all, uint64_t subvolume)
{
    uint32_t i = lower_bound_u64(all->sums, sizeof *all->sums, all->sum_count, subvolume);

    return i < all->sum_count && all->sums[i].subvolume == subvolume ? &all->sums[i] : NULL;
}

/* `times` is 1, or UINT64_MAX in order to subtract. */
static void count_file(struct fs_unnamed_files *all, const struct fs_unnamed_file *file, uint64_t times)
{
    struct fs_unnamed_sum *sum = find_sum(all, file->subvolume);

    CHECK(sum != NULL);
    sum->usage.bytes += times * file->bytes;
    sum->usage.files += times;
    all->total.bytes += times * file->bytes;
    all->total.files += times;
}

static void uncount_entry(struct fs_unnamed_files *all, const struct fs_unnamed_file *file, bool is_last_of_inode)
{
    struct fs_unnamed_sum *sum = find_sum(all, file->subvolume);

    CHECK(sum != NULL);
    if (is_last_of_inode)
        count_file(all, file, UINT64_MAX);
    sum->entries--;
    if (sum->entries == 0)
        ARRAY_REMOVE(all->sums, all->sum_count, (size_t)(sum - all->sums));
}

static int add_entry(struct fs_unnamed_files *all, uint32_t at, struct fs_unnamed_file file)
{
    uint32_t i = lower_bound_u64(all->sums, sizeof *all->sums, all->sum_count, file.subvolume);

    if (all->count == FS_UNNAMED_MAX)
        return 0;
    if (!ARRAY_RESERVE(all->v, all->cap, all->count + 1) || !ARRAY_RESERVE(all->sums, all->sum_cap, all->sum_count + 1))
        return DFS_ENOMEM;
    if (find_sum(all, file.subvolume) == NULL)
        ARRAY_INSERT(all->sums, all->sum_count, i, (struct fs_unnamed_sum){.subvolume = file.subvolume});
    if (all->sums[i].entries == FS_SUBVOLUME_UNNAMED_MAX)
        return 0;
    all->sums[i].entries++;
    if (!fs_unnamed_has(all, file.inode))
        count_file(all, &file, 1);
    ARRAY_INSERT(all->v, all->count, at, file);
    return 0;
}

int fs_unnamed_open(struct fs_unnamed_files *all, struct fs_unnamed_file file)
{
    uint32_t i = index_of(all, file.inode, file.client);

    fs_unnamed_resize(all, file.inode, file.bytes);
    if (!is_at(all, i, file.inode))
        return add_entry(all, i, file);
    all->v[i].reported_ms = file.reported_ms;
    return 0;
}

void fs_unnamed_close(struct fs_unnamed_files *all, uint64_t inode, uint64_t client)
{
    uint32_t i = index_of(all, inode, client);

    if (!is_at(all, i, inode))
        return;
    const struct fs_unnamed_file file = all->v[i];

    ARRAY_REMOVE(all->v, all->count, i);
    uncount_entry(all, &file, !fs_unnamed_has(all, inode));
}

void fs_unnamed_forget(struct fs_unnamed_files *all, uint64_t inode)
{
    uint32_t i = first_of(all, inode);

    while (is_at(all, i, inode))
        fs_unnamed_close(all, inode, all->v[i].client);
}

void fs_unnamed_resize(struct fs_unnamed_files *all, uint64_t inode, uint64_t bytes)
{
    uint32_t first = first_of(all, inode);

    if (!is_at(all, first, inode))
        return;
    count_file(all, &all->v[first], UINT64_MAX);
    for (uint32_t i = first; is_at(all, i, inode); i++)
        all->v[i].bytes = bytes;
    count_file(all, &all->v[first], 1);
}

void fs_unnamed_expire(struct fs_unnamed_files *all, uint64_t client, uint64_t before_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        const struct fs_unnamed_file file = all->v[i];
        bool has_other_entry = (kept > 0 && is_at(all, kept - 1, file.inode)) || is_at(all, i + 1, file.inode);

        if (file.client == client || file.reported_ms < before_ms)
            uncount_entry(all, &file, !has_other_entry);
        else
            all->v[kept++] = file;
    }
    all->count = kept;
}

bool fs_unnamed_has(const struct fs_unnamed_files *all, uint64_t inode)
{
    return is_at(all, first_of(all, inode), inode);
}

struct fs_unnamed_usage fs_unnamed_usage_of(const struct fs_unnamed_files *all, uint64_t subvolume)
{
    if (subvolume == 0)
        return all->total;
    const struct fs_unnamed_sum *sum = find_sum(all, subvolume);

    return sum != NULL ? sum->usage : (struct fs_unnamed_usage){0};
}

void fs_unnamed_release(struct fs_unnamed_files *all)
{
    free(all->v);
    free(all->sums);
    *all = (struct fs_unnamed_files){0};
}
