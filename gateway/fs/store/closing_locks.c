/* Keeps the entries in one array, which is short because most locks end within a round trip. */
#include "gateway/fs/store/closing_locks.h"

#include "needle/array.h"
#include "net/sys/clock.h"

struct fs_closing_lock {
    uint64_t client, inode, owner;
    bool is_flock;
    uint64_t number, until_ms;
};

static struct fs_closing_lock *find(const struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock)
{
    for (uint32_t i = 0; i < c->count; i++) {
        struct fs_closing_lock *l = &c->locks[i];

        if (l->inode == inode && l->client == client && l->owner == lock->owner && l->is_flock == (lock->is_flock != 0))
            return l;
    }
    return NULL;
}

static void expire(struct fs_closing_locks *c, uint64_t now_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < c->count; i++)
        if (now_ms < c->locks[i].until_ms)
            c->locks[kept++] = c->locks[i];
    c->count = kept;
}

void fs_closing_locks_add(struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock, bool is_last)
{
    uint64_t now_ms = clock_mono_ms();

    expire(c, now_ms);
    struct fs_closing_lock *l = find(c, client, inode, lock);

    if (l == NULL) {
        if (c->count == FS_CLOSING_LOCKS_MAX || !ARRAY_RESERVE(c->locks, c->cap, c->count + 1))
            return;
        l = &c->locks[c->count++];
        *l = (struct fs_closing_lock){.client = client, .inode = inode, .owner = lock->owner, .is_flock = lock->is_flock};
    }
    if (l->number == 0 || !is_last) {
        c->last_number++;
        l->number = c->last_number;
    }
    l->until_ms = now_ms + (is_last ? FS_RELEASE_SILENT_MS : FS_CLOSE_GRACE_MS);
}

uint64_t fs_closing_locks_number(const struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock)
{
    const struct fs_closing_lock *l = find(c, client, inode, lock);

    return l != NULL && clock_mono_ms() < l->until_ms ? l->number : 0;
}

void fs_closing_locks_remove(struct fs_closing_locks *c, uint64_t client, uint64_t inode, const Fs__Lock *lock)
{
    struct fs_closing_lock *l = find(c, client, inode, lock);

    if (l == NULL)
        return;
    c->count--;
    *l = c->locks[c->count];
}

void fs_closing_locks_release(struct fs_closing_locks *c)
{
    free(c->locks);
    *c = (struct fs_closing_locks){0};
}
