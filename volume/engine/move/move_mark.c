/* Reads and writes B.move, and keeps a volume's pending move. */
#include "volume/engine/move/move_mark.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/move/store_move.h"

#define SOURCE_REMOVED       1u
#define OLDER_SOURCE_REMAINS 2u

[[gnu::nonstring]] static const char magic[8] = "dfsmove1";

/* ---- the file ---- */

void move_mark_encode(const struct move_mark *m, uint8_t out[MOVE_MARK_BYTES])
{
    memcpy(out, magic, sizeof magic);
    memcpy(out + 8, m->from_uuid, MOVE_UUID_BYTES);
    memcpy(out + 44, m->to_uuid, MOVE_UUID_BYTES);
    be32_put(out + 80, m->generation);
    be32_put(out + 84, (m->source_removed ? SOURCE_REMOVED : 0) | (m->older_source_remains ? OLDER_SOURCE_REMAINS : 0));
    be32_put(out + 88, crc32c(0, out, 88));
}

int move_mark_decode(struct bytes file, struct move_mark *out)
{
    if (file.n != MOVE_MARK_BYTES || memcmp(file.p, magic, sizeof magic) != 0 || be32_get(file.p + 88) != crc32c(0, file.p, 88) ||
        be32_get(file.p + 80) == 0)
        return DFS_ECORRUPT;
    *out = (struct move_mark){
        .generation = be32_get(file.p + 80),
        .source_removed = (be32_get(file.p + 84) & SOURCE_REMOVED) != 0,
        .older_source_remains = (be32_get(file.p + 84) & OLDER_SOURCE_REMAINS) != 0,
    };
    memcpy(out->from_uuid, file.p + 8, MOVE_UUID_BYTES);
    memcpy(out->to_uuid, file.p + 44, MOVE_UUID_BYTES);
    return 0;
}

bool move_mark_read(const struct volume *v, struct move_mark *out)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], *file = NULL;
    size_t n = 0;
    bool usable = disk_read_file(volume_path(v, MOVE_MARK_SUFFIX, path), MOVE_MARK_BYTES, &file, &n) == 0 &&
                  move_mark_decode(bytes_of(file, n), out) == 0 && strcmp(out->to_uuid, v->location->uuid) == 0;

    free(file);
    if (!usable)
        *out = (struct move_mark){.generation = 0};
    return usable;
}

int move_mark_write(const struct volume *v, const struct move_mark *m)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint8_t file[MOVE_MARK_BYTES];

    move_mark_encode(m, file);
    return disk_replace_file(volume_path(v, MOVE_MARK_SUFFIX, path), file, sizeof file);
}

/* ---- the pending move ---- */

void move_mark_attach(struct volume *v, const struct move_mark *m, bool vouched)
{
    pthread_mutex_lock(&v->lock);
    v->move = (struct volume_move){.mark = *m, .pending = true, .vouched = vouched};
    pthread_mutex_unlock(&v->lock);
    if (!m->source_removed)
        volume_set_no_write(v, VOLUME_MOVING, NULL);
}

bool store_move_pending(struct store *s, uint32_t volume_id, struct pending_move *out)
{
    struct volume *v = store_get(s, volume_id);

    if (v == NULL)
        return false;
    pthread_mutex_lock(&v->lock);
    bool pending = v->move.pending;
    *out = (struct pending_move){
        .generation = v->move.mark.generation, .source_removed = v->move.mark.source_removed, .vouched = v->move.vouched};
    memcpy(out->from_uuid, v->move.mark.from_uuid, MOVE_UUID_BYTES);
    pthread_mutex_unlock(&v->lock);
    volume_unref(v);
    return pending;
}

void store_move_confirm(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);

    if (v == NULL)
        return;
    pthread_mutex_lock(&v->lock);
    v->move.pending = false;
    pthread_mutex_unlock(&v->lock);
    volume_clear_no_write(v, VOLUME_MOVING);
    volume_unref(v);
}

void move_mark_tidy(struct volume *v)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    pthread_mutex_lock(&v->lock);
    bool due = v->move.obsolete && !v->move.pending;
    pthread_mutex_unlock(&v->lock);
    if (!due || disk_unlink(volume_path(v, MOVE_MARK_SUFFIX, path)) != 0)
        return;
    pthread_mutex_lock(&v->lock);
    v->move = (struct volume_move){.obsolete = false};
    pthread_mutex_unlock(&v->lock);
}
