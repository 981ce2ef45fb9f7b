/* Builds and validates the rows of multipart uploads. */
#include "gateway/fs/store/upload_rows.h"

#include "needle/err.h"

#define UPLOAD_TAIL_BYTES 9u /* the NUL and the id */
#define PART_KEY_BYTES    (ROW_HEAD_BYTES + 9u)

static_assert(FS_PAIR_KEY_BYTES + FS_UPLOAD_KEY_MAX + UPLOAD_TAIL_BYTES < ROW_KEY_MAX, "a cursor can begin after any upload");

struct bytes fs_upload_prefix(struct row_key *k, uint64_t subvolume, uint64_t bucket, struct bytes prefix)
{
    row_of_pair(k, FS_ROW_UPLOAD, subvolume, bucket);
    return row_add_text(k, prefix);
}

struct bytes fs_upload_key(struct row_key *k, const struct fs_upload_name *name)
{
    fs_upload_prefix(k, name->subvolume, name->bucket, name->key);
    row_add_byte(k, 0);
    return row_add_number(k, name->id);
}

struct bytes fs_part_key(struct row_key *k, uint64_t content, enum fs_part_row kind, uint32_t number)
{
    row_of_number(k, FS_ROW_PART, content);
    row_add_byte(k, (uint8_t)kind);
    return row_add_number(k, number);
}

int fs_upload_key_decode(struct bytes key, struct fs_upload_name *out)
{
    if (key.n <= FS_PAIR_KEY_BYTES + UPLOAD_TAIL_BYTES || key.n > FS_PAIR_KEY_BYTES + FS_UPLOAD_KEY_MAX + UPLOAD_TAIL_BYTES)
        return DFS_ECORRUPT;
    struct bytes text = bytes_of(key.p + FS_PAIR_KEY_BYTES, key.n - FS_PAIR_KEY_BYTES - UPLOAD_TAIL_BYTES);
    const char *tail = text.p + text.n;

    if (memchr(text.p, '\0', text.n + 1) != tail || be64_get(tail + 1) == 0)
        return DFS_ECORRUPT;
    *out = (struct fs_upload_name){
        .subvolume = be64_get(key.p + 1), .bucket = be64_get(key.p + ROW_HEAD_BYTES), .key = text, .id = be64_get(tail + 1)};
    return 0;
}

int fs_upload_row_decode(struct arena *a, uint64_t id, struct bytes value, Fs__UploadRow **out)
{
    Fs__UploadRow *row = arena_unpack(a, &fs__upload_row__descriptor, value);

    if (row == NULL)
        return a->failed ? DFS_ENOMEM : DFS_ECORRUPT;
    const Fs__InodeRow *content = row->content;

    if (content == NULL || content->content != id || content->deferred_bytes != 0)
        return DFS_ECORRUPT;
    if (content->inode == NULL || content->inode->size > FS_FILE_BYTES_MAX)
        return DFS_ECORRUPT;
    *out = row;
    return 0;
}

int fs_part_key_decode(struct bytes key, struct fs_part_name *out)
{
    if (key.n != PART_KEY_BYTES)
        return DFS_ECORRUPT;
    uint8_t kind = (uint8_t)key.p[ROW_HEAD_BYTES];
    uint64_t number = be64_get(key.p + ROW_HEAD_BYTES + 1);

    if (kind > FS_PART_EXTENTS || number > UINT16_MAX || (number == 0) != (kind == FS_PART_LIST))
        return DFS_ECORRUPT;
    *out = (struct fs_part_name){.content = be64_get(key.p + 1), .kind = kind, .number = (uint32_t)number};
    return 0;
}

int fs_part_extents_decode(struct arena *a, struct bytes value, Fs__PartExtents **out)
{
    Fs__PartExtents *part = arena_unpack(a, &fs__part_extents__descriptor, value);

    if (part == NULL)
        return a->failed ? DFS_ENOMEM : DFS_ECORRUPT;
    for (size_t i = 0; i < part->n_extents; i++) {
        const Fs__ExtentRow *e = part->extents[i];

        if (!fs_is_valid_extent(e, e->length) || e->is_deferred || (e->needle != NULL && e->length != e->needle->size))
            return DFS_ECORRUPT;
    }
    *out = part;
    return 0;
}
