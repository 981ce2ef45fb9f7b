/* Keeps the ring of changed inodes, and copies what a mount has not seen. */
#include "gateway/fs/store/feed.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/rand.h"

enum entry_kind { CHANGED, UNNAMED, RECALLED, ENTRY_KINDS };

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

void fs_feed_add(struct fs_feed *f, uint64_t inode, uint64_t subvolume, uint64_t client, bool has_lost_name)
{
    add(f, (struct fs_feed_entry){
               .inode = inode, .subvolume = subvolume, .client = client, .kind = has_lost_name ? UNNAMED : CHANGED});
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
    out->unnamed = arena_array(a, count, sizeof *out->unnamed);
    if (out->unnamed == NULL)
        return DFS_ENOMEM;
    out->changed = out->unnamed + counts[UNNAMED];
    out->recalled = out->changed + counts[CHANGED];
    for (uint64_t i = call->feed_position; i < f->position; i++) {
        e = entry_for(f, i, call, subvolume);
        if (e == NULL)
            continue;
        if (e->kind == UNNAMED)
            out->unnamed[out->n_unnamed++] = e->inode;
        else if (e->kind == CHANGED)
            out->changed[out->n_changed++] = e->inode;
        else
            out->recalled[out->n_recalled++] = e->inode;
    }
    return 0;
}
