/* Builds and validates the rows of a file system. */
#include "gateway/fs/store/rows.h"

#include <sys/stat.h>

#include "gateway/fs/base/fs_collection.h"
#include "needle/err.h"
#include "net/health/fs_summary.h"
#include "net/sys/clock.h"

#define TYPE_SHIFT 12u

bool fs_subvolume_is_nearly_full(const Fs__Subvolume *s, const Fs__Counters *c)
{
    const struct fs_report usage = {
        .bytes = c->bytes, .files = c->files, .quota_bytes = s->quota_bytes, .quota_files = s->quota_files};

    return fs_is_nearly_full(&usage);
}

int fs_check_name(struct bytes name)
{
    if (name.n > FS_NAME_MAX)
        return ENAMETOOLONG;
    if (name.n == 0 || bytes_eq(name, BYTES_LIT(".")) || bytes_eq(name, BYTES_LIT("..")))
        return EINVAL;
    return memchr(name.p, '/', name.n) == NULL && memchr(name.p, '\0', name.n) == NULL ? 0 : EINVAL;
}

bool fs_is_valid_mode(uint32_t mode)
{
    return (mode & ~(uint32_t)(S_IFMT | ALLPERMS)) == 0 &&
           (S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode) || S_ISCHR(mode) || S_ISBLK(mode) || S_ISFIFO(mode) || S_ISSOCK(mode));
}

struct bytes fs_needle_key(struct row_key *k, uint64_t content, const struct fid *fid)
{
    row_of_pair(k, FS_ROW_NEEDLE, content, fid->volume_id);
    return row_add_number(k, fid->key);
}

struct bytes fs_subvolume_name_key(struct row_key *k, const char *name, uint64_t id)
{
    row_of_text(k, FS_ROW_SUBVOLUME_NAME, bytes_str(name));
    row_add_byte(k, 0);
    return row_add_number(k, id);
}

struct bytes fs_removal_key(struct row_key *k, const Fs__Subvolume *s)
{
    return row_of_pair(k, FS_ROW_REMOVAL, s->state == FS__STATE__SWEEPING ? 0 : s->removed_ms, s->id);
}

struct bytes fs_name_value(char out[FS_NAME_VALUE_BYTES], uint64_t id, uint32_t mode)
{
    be64_put(out, id);
    out[8] = (char)((mode & S_IFMT) >> TYPE_SHIFT);
    return bytes_of(out, FS_NAME_VALUE_BYTES);
}

static int verdict(const struct arena *a, bool is_valid)
{
    if (is_valid)
        return 0;
    return a->failed ? DFS_ENOMEM : DFS_ECORRUPT;
}

static bool is_valid_placement(const Fs__Placement *p)
{
    if (p == NULL)
        return true;
    for (size_t i = 0; i < p->n_earlier; i++)
        if (!fs_is_valid_collection(p->earlier[i]))
            return false;
    return fs_is_valid_collection(p->collection);
}

int fs_system_decode(struct arena *a, struct bytes value, Fs__FileSystem **out)
{
    Fs__FileSystem *s = arena_unpack(a, &fs__file_system__descriptor, value);

    *out = s;
    if (s != NULL && !is_valid_placement(s->placement))
        return DFS_ECORRUPT;
    return verdict(a, s != NULL && s->entry != NULL && s->state >= FS__STATE__ACTIVE && s->state <= FS__STATE__SWEPT);
}

int fs_inode_decode(struct arena *a, struct bytes value, Fs__InodeRow **out)
{
    Fs__InodeRow *r = arena_unpack(a, &fs__inode_row__descriptor, value);

    *out = r;
    return verdict(a, r != NULL && r->inode != NULL && fs_is_valid_mode(r->inode->mode) && r->inode->size <= FS_FILE_BYTES_MAX &&
                          r->inode->target.len <= FS_TARGET_MAX && r->name.len <= FS_NAME_MAX);
}

int fs_subvolume_decode(struct arena *a, struct bytes key, struct bytes value, Fs__Subvolume **out)
{
    Fs__Subvolume *s = arena_unpack(a, &fs__subvolume__descriptor, value);

    *out = s;
    if (s != NULL && !is_valid_placement(s->placement))
        return DFS_ECORRUPT;
    return verdict(a, s != NULL && key.n == ROW_HEAD_BYTES && s->id == be64_get(key.p + 1) && s->id > FS_ROOT_ID &&
                          fs_is_valid_subvolume_name(s->name) && s->state >= FS__STATE__ACTIVE && s->state <= FS__STATE__SWEEPING);
}

int fs_name_decode(struct bytes key, struct bytes value, struct fs_name *out)
{
    bool is_restored = value.n == FS_NAME_VALUE_BYTES + FS_RESTORED_BYTES;

    if (key.n <= ROW_HEAD_BYTES || (value.n != FS_NAME_VALUE_BYTES && !is_restored))
        return DFS_ECORRUPT;
    *out = (struct fs_name){.directory = be64_get(key.p + 1),
                            .id = be64_get(value.p),
                            .name = bytes_of(key.p + ROW_HEAD_BYTES, key.n - ROW_HEAD_BYTES),
                            .type = (uint32_t)(uint8_t)value.p[8] << TYPE_SHIFT,
                            .restored_ms = is_restored ? be64_get(value.p + FS_NAME_VALUE_BYTES) : 0,
                            .restored_number = is_restored ? be64_get(value.p + FS_NAME_VALUE_BYTES + 8) : 0};
    return fs_check_name(out->name) == 0 && fs_is_valid_mode(out->type) ? 0 : DFS_ECORRUPT;
}

bool fs_is_valid_extent(const Fs__ExtentRow *r, uint64_t end)
{
    if (r == NULL || r->length == 0 || r->length > end || end > FS_FILE_BYTES_MAX)
        return false;
    if (r->needle == NULL)
        return r->data.len == r->length && r->length <= FS_INLINE_BYTES;
    if (r->is_deferred)
        return false;
    return r->data.len == 0 && r->needle->size <= FS_NEEDLE_BYTES && (uint64_t)r->needle_offset + r->length <= r->needle->size;
}

int fs_extent_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_extent *out)
{
    if (key.n != FS_PAIR_KEY_BYTES)
        return DFS_ECORRUPT;
    Fs__ExtentRow *r = arena_unpack(a, &fs__extent_row__descriptor, value);
    uint64_t end = be64_get(key.p + ROW_HEAD_BYTES);

    if (!fs_is_valid_extent(r, end))
        return verdict(a, false);
    *out = (struct fs_extent){.content = be64_get(key.p + 1), .start = end - r->length, .end = end, .row = r};
    return 0;
}

int fs_deferred_extent_decode(struct bytes key, struct bytes value, struct fs_deferred_extent *out)
{
    if (key.n != FS_PAIR_KEY_BYTES || value.n != sizeof out->length)
        return DFS_ECORRUPT;
    out->content = be64_get(key.p + 1);
    out->end = be64_get(key.p + ROW_HEAD_BYTES);
    out->length = be64_get(value.p);
    return out->length != 0 && out->length <= FS_INLINE_BYTES ? 0 : DFS_ECORRUPT;
}

int fs_needle_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_needle *out)
{
    if (key.n != FS_PAIR_KEY_BYTES + 8)
        return DFS_ECORRUPT;
    Fs__NeedleRow *r = arena_unpack(a, &fs__needle_row__descriptor, value);
    uint64_t volume = be64_get(key.p + ROW_HEAD_BYTES);

    if (r == NULL || volume == 0 || volume > UINT32_MAX || r->live_bytes == 0 || r->live_bytes > r->size)
        return verdict(a, false);
    *out = (struct fs_needle){.content = be64_get(key.p + 1), .row = r};
    out->fid = (struct fid){.volume_id = (uint32_t)volume, .cookie = r->cookie, .key = be64_get(key.p + FS_PAIR_KEY_BYTES)};
    return 0;
}

int fs_locks_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_locks *out)
{
    if (key.n != FS_PAIR_KEY_BYTES)
        return DFS_ECORRUPT;
    *out = (struct fs_locks){.inode = be64_get(key.p + 1),
                             .client = be64_get(key.p + ROW_HEAD_BYTES),
                             .row = arena_unpack(a, &fs__lock_row__descriptor, value)};
    return verdict(a, out->row != NULL);
}

int fs_client_decode_rights(struct bytes value, struct fs_client_rights *out)
{
    struct arena arena = {0};
    const Fs__Client *client = arena_unpack(&arena, &fs__client__descriptor, value);
    int rc = verdict(&arena, client != NULL);

    if (client != NULL)
        *out = (struct fs_client_rights){.key = client->key, .subvolume = client->subvolume};
    if (client != NULL && client->exclusion != NULL) {
        out->is_exclusive = true;
        out->directory = client->exclusion->directory;
        out->owner = client->exclusion->owner;
    }
    arena_release(&arena);
    return rc;
}

static bool is_valid_garbage(const Fs__Garbage *r, uint64_t time_ms)
{
    if (r->key != NULL && (r->kind != FS__GARBAGE__KIND__INODE || r->key->headers.len > FS_XATTR_BYTES_MAX ||
                           r->key->tags.len > FS_XATTR_BYTES_MAX || r->key->info.len > FS_XATTR_BYTES_MAX))
        return false;
    switch (r->kind) {
    case FS__GARBAGE__KIND__INODE:
        return time_ms != 0 && fs_check_name(fs_bytes(r->name)) == 0 && r->directory_mtime_ns < NS_PER_S;
    case FS__GARBAGE__KIND__CONTENT:
        return time_ms != 0 && fs_check_name(fs_bytes(r->name)) == 0 && r->truncated != NULL && r->truncated->inode != NULL;
    case FS__GARBAGE__KIND__REMAINS:
    case FS__GARBAGE__KIND__LOCKS:
        return time_ms == 0;
    default:
        return false;
    }
}

int fs_garbage_decode(struct arena *a, struct bytes key, struct bytes value, struct fs_garbage *out)
{
    if (key.n != FS_PAIR_KEY_BYTES)
        return DFS_ECORRUPT;
    *out = (struct fs_garbage){.time_ms = be64_get(key.p + 1),
                               .number = be64_get(key.p + ROW_HEAD_BYTES),
                               .row = arena_unpack(a, &fs__garbage__descriptor, value)};
    return verdict(a, out->row != NULL && is_valid_garbage(out->row, out->time_ms));
}
