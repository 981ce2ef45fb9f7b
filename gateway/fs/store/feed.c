/* Keeps the ring of changed inodes, and copies what a mount has not seen. */
#include "gateway/fs/store/feed.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/rand.h"

/* In the order of the lists of a result. */
enum entry_kind { UNNAMED_WITH_SAME_DATA, UNNAMED, CHANGED_WITH_SAME_DATA, CHANGED, RECALLED, ENTRY_KINDS };

struct fs_feed_entry {
    uint64_t inode, subvolume, client;
    enum entry_kind kind;
};

int fs_feed_init(struct fs_feed *f)
{
    *f = (struct fs_feed){.id = rand_u64() | 2, .ring = malloc(FS_FEED_ENTRIES * sizeof *f->ring)};
    return f->ring != NULL ? 0 : DFS_ENOMEM;
}

void fs_feed_release(struct fs_feed *f)
{
    free(f->ring);
    f->ring = NULL;
}

static void add(struct fs_feed *f, struct fs_feed_entry entry)
{
    f->ring[f->position % FS_FEED_ENTRIES] = entry;
    f->position++;
}

void fs_feed_add(struct fs_feed *f, uint64_t inode, uint64_t subvolume, uint64_t client, bool has_lost_name, bool has_same_data)
{
    enum entry_kind kind = has_lost_name ? UNNAMED : CHANGED;

    if (has_same_data)
        kind = has_lost_name ? UNNAMED_WITH_SAME_DATA : CHANGED_WITH_SAME_DATA;
    add(f, (struct fs_feed_entry){.inode = inode, .subvolume = subvolume, .client = client, .kind = kind});
}

void fs_feed_add_recall(struct fs_feed *f, uint64_t directory, uint64_t subvolume, uint64_t client)
{
    add(f, (struct fs_feed_entry){.inode = directory, .subvolume = subvolume, .client = client, .kind = RECALLED});
}

/* NULL if the reader has made that change itself, is confined to another subvolume, or has no use for it. */
static const struct fs_feed_entry *entry_for(const struct fs_feed *f, uint64_t position, const Fs__Call *call, uint64_t subvolume)
{
    const struct fs_feed_entry *e = &f->ring[position % FS_FEED_ENTRIES];

    if ((subvolume != 0 && e->subvolume != subvolume) || (e->kind == RECALLED && !call->uses_directory_leases))
        return NULL;
    return call->client == 0 || e->client != call->client ? e : NULL;
}

int fs_feed_read(const struct fs_feed *f, const Fs__Call *call, uint64_t subvolume, struct arena *a, Fs__Feed *out)
{
    const struct fs_feed_entry *e;
    size_t count = 0;
    size_t counts[ENTRY_KINDS] = {0};

    out->is_reset =
        call->feed_id != f->id || call->feed_position > f->position || f->position - call->feed_position > FS_FEED_ENTRIES;
    for (uint64_t i = call->feed_position; i < f->position && !out->is_reset; i++) {
        e = entry_for(f, i, call, subvolume);
        if (e != NULL) {
            counts[e->kind]++;
            count++;
            out->is_reset = count > FS_FEED_RESULT_MAX;
        }
    }
    if (out->is_reset || count == 0)
        return 0;
    uint64_t *ends[ENTRY_KINDS] = {arena_array(a, count, sizeof(uint64_t))};

    if (ends[0] == NULL)
        return DFS_ENOMEM;
    for (size_t kind = 1; kind < ENTRY_KINDS; kind++)
        ends[kind] = ends[kind - 1] + counts[kind - 1];
    out->unnamed = ends[UNNAMED_WITH_SAME_DATA];
    out->unnamed_with_same_data = (uint32_t)counts[UNNAMED_WITH_SAME_DATA];
    out->n_unnamed = counts[UNNAMED_WITH_SAME_DATA] + counts[UNNAMED];
    out->changed = ends[CHANGED_WITH_SAME_DATA];
    out->changed_with_same_data = (uint32_t)counts[CHANGED_WITH_SAME_DATA];
    out->n_changed = counts[CHANGED_WITH_SAME_DATA] + counts[CHANGED];
    out->recalled = ends[RECALLED];
    out->n_recalled = counts[RECALLED];
    for (uint64_t i = call->feed_position; i < f->position; i++) {
        e = entry_for(f, i, call, subvolume);
        if (e != NULL)
            *ends[e->kind]++ = e->inode;
    }
    return 0;
}
