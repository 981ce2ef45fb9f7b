/* Writes and reads the notes in dfs.lock. */
#include "volume/engine/files/flushed_entries.h"

#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/volume.h"

#define NOTE_BYTES 12u
#define SLOT_BYTES 16u
#define SLOTS      16384u

static uint64_t slot_offset(const struct volume *v)
{
    return (uint64_t)(v->id % SLOTS) * SLOT_BYTES;
}

void flushed_entries_note(const struct volume *v)
{
    uint8_t note[NOTE_BYTES];

    if (v->idx_crc_bytes != v->idx_bytes) /* since a vacuum, until the next checkpoint */
        return;
    be64_put(note, v->idx_bytes);
    be32_put(note + 8, v->idx_crc);
    (void)disk_write(v->location->lock_fd, note, sizeof note, slot_offset(v));
}

struct flushed_entries flushed_entries_read(const struct volume *v)
{
    uint8_t note[NOTE_BYTES];

    if (v->location->lock_fd < 0 || disk_read(v->location->lock_fd, note, sizeof note, slot_offset(v), NULL) != 0)
        return (struct flushed_entries){0};
    return (struct flushed_entries){be64_get(note), be32_get(note + 8)};
}
