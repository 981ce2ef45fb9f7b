/* Stores the committed shard sets by volume, and applies changes to them. */
#include "master/raft/fsm_shards.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"

/* A shard_record without its unused holders. */
struct stored {
    struct stored *next; /* of the volume, by ascending id */
    uint64_t id;
    uint32_t bytes;
    uint8_t record[];
};

struct row {
    uint32_t volume_id;
    struct stored *first;
};

/* ---- one shard set ---- */

uint32_t shard_record_holder(const struct shard_record *r, uint32_t shard, enum holder_role role)
{
    for (const struct shard_holder *h = r->holders; h < r->holders + r->count; h++)
        if (h->shard == shard && h->role == role)
            return h->location;
    return 0;
}

/* r->count when it is not listed. */
static uint32_t position(const struct shard_record *r, uint32_t shard, uint32_t location)
{
    uint32_t at = 0;

    while (at < r->count && (r->holders[at].shard != shard || r->holders[at].location != location))
        at++;
    return at;
}

enum holder_role shard_record_role(const struct shard_record *r, uint32_t shard, uint32_t location)
{
    uint32_t at = position(r, shard, location);

    return at < r->count ? r->holders[at].role : HOLDER_OUTSIDE;
}

static void remove_holder(struct shard_record *r, uint32_t at)
{
    ARRAY_REMOVE(r->holders, r->count, at);
}

static bool make_room(struct shard_record *r)
{
    for (uint32_t at = 0; r->count == FSM_HOLDERS_MAX && at < r->count; at++)
        if (r->holders[at].role == HOLDER_RELEASED)
            remove_holder(r, at);
    return r->count < FSM_HOLDERS_MAX;
}

bool shard_record_put(struct shard_record *r, uint32_t shard, uint32_t location, enum holder_role role)
{
    struct shard_holder h = {.location = location & 0xffffff, .shard = shard & 31, .role = role & 7};
    uint32_t at = position(r, shard, location);

    if (at < r->count && role == HOLDER_OUTSIDE)
        remove_holder(r, at);
    else if (at < r->count)
        r->holders[at] = h;
    else if (role != HOLDER_OUTSIDE && !make_room(r))
        return false;
    else if (role != HOLDER_OUTSIDE)
        r->holders[r->count++] = h;
    return true;
}

static bool holder_is_valid(const struct shard_record *r, uint32_t at)
{
    const struct shard_holder *h = &r->holders[at];

    if (h->location == 0 || h->role >= HOLDER_OUTSIDE || position(r, h->shard, h->location) != at)
        return false;
    if (r->flags & SHARD_SET_IS_DELETED)
        return h->role == HOLDER_RELEASED;
    return h->shard < r->data_shards + r->parity_shards &&
           (h->role > HOLDER_INCOMING || shard_record_holder(r, h->shard, h->role) == h->location);
}

bool shard_record_is_valid(const struct shard_record *r)
{
    if (r->id == 0 || r->volume_id == 0 || (r->flags & ~SHARD_SET_FLAGS) != 0 || r->data_shards + r->parity_shards > FSM_SHARDS_MAX)
        return false;
    for (uint32_t at = 0; at < r->count; at++)
        if (!holder_is_valid(r, at))
            return false;
    if (r->generation == 0)
        return r->count == 0;
    return (r->flags & SHARD_SET_IS_DELETED) || (r->data_shards >= 2 && r->parity_shards >= 1);
}

static void code_holder(struct codec *c, struct shard_holder *h)
{
    uint32_t word = c->reads ? 0 : (uint32_t)h->role << 29 | (uint32_t)h->shard << 24 | h->location;

    codec_u32(c, &word);
    *h = (struct shard_holder){.location = word & 0xffffff, .shard = word >> 24 & 31, .role = (uint8_t)(word >> 29) & 7u};
}

void shard_change_code(struct codec *c, uint32_t *replaces, struct shard_record *r)
{
    codec_u32(c, replaces);
    codec_u32(c, &r->volume_id);
    codec_u64(c, &r->id);
    codec_u32(c, &r->generation);
    codec_u64(c, &r->shard_bytes);
    codec_u32(c, &r->encoder);
    codec_u32(c, &r->verifier);
    codec_u8(c, &r->data_shards);
    codec_u8(c, &r->parity_shards);
    codec_u8(c, &r->flags);
    codec_u8(c, &r->count);
    codec_require(c, r->count <= FSM_HOLDERS_MAX);
    for (uint32_t i = 0; c->rc == 0 && i < r->count; i++)
        code_holder(c, &r->holders[i]);
    if (c->reads && c->rc == 0)
        codec_require(c, shard_record_is_valid(r) && (r->generation != 0 ? r->generation > *replaces : *replaces != 0));
}

/* ---- all of them ---- */

static_assert(offsetof(struct shard_record, holders) == 36, "a record has no padding, so its bytes can be checksummed");

static uint32_t used_bytes(const struct shard_record *r)
{
    return (uint32_t)(offsetof(struct shard_record, holders) + r->count * sizeof *r->holders);
}

bool fsm_shards_next(const struct fsm_shards *s, uint32_t volume_id, uint64_t id, struct shard_record *out)
{
    const struct row *row = id_table_find(&s->volumes, volume_id);
    const struct stored *at = row != NULL ? row->first : NULL;

    while (at != NULL && at->id <= id)
        at = at->next;
    if (at != NULL)
        memcpy(out, at->record, at->bytes);
    return at != NULL;
}

bool fsm_shards_find(const struct fsm_shards *s, uint32_t volume_id, uint64_t id, struct shard_record *out)
{
    if (id != 0 && fsm_shards_next(s, volume_id, id - 1, out) && out->id == id)
        return true;
    *out = (struct shard_record){.id = id, .volume_id = volume_id};
    return false;
}

uint32_t fsm_shards_next_volume(const struct fsm_shards *s, uint32_t volume_id)
{
    const struct row *row = id_table_next(&s->volumes, volume_id);

    return row != NULL ? row->volume_id : 0;
}

static uint32_t snapshot_bytes(const struct shard_record *r)
{
    return r->generation != 0 ? SHARD_CHANGE_BYTES(r->count) : 0;
}

static uint32_t digest_of(const struct shard_record *r)
{
    return r->generation != 0 ? crc32c(0, r, used_bytes(r)) : 0;
}

bool fsm_shards_have_room(const struct fsm_shards *s, const struct shard_record *before, const struct shard_record *after)
{
    return s->bytes - snapshot_bytes(before) + snapshot_bytes(after) <= FSM_SHARDS_BYTES_MAX;
}

static int store(struct fsm_shards *s, const struct shard_record *r)
{
    struct stored *fresh = r->generation != 0 ? malloc(sizeof *fresh + used_bytes(r)) : NULL, **at;
    struct row *row = fresh != NULL || r->generation == 0 ? id_table_get(&s->volumes, r->volume_id, sizeof *row) : NULL;

    if (row == NULL) {
        free(fresh);
        return DFS_ENOMEM;
    }
    for (at = &row->first; *at != NULL && (*at)->id < r->id;)
        at = &(*at)->next;
    if (*at != NULL && (*at)->id == r->id) {
        struct stored *replaced = *at;

        *at = replaced->next;
        free(replaced);
        s->count--;
    }
    if (fresh != NULL) {
        *fresh = (struct stored){.next = *at, .id = r->id, .bytes = used_bytes(r)};
        memcpy(fresh->record, r, fresh->bytes);
        *at = fresh;
        s->count++;
    }
    if (row->first == NULL)
        id_table_remove(&s->volumes, r->volume_id);
    return 0;
}

static bool has_locations(const struct shard_record *r, uint32_t location_count)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->holders[i].location > location_count)
            return false;
    return r->encoder <= location_count && r->verifier <= location_count;
}

int fsm_shards_change(struct fsm_shards *s, struct bytes changes, uint32_t location_count)
{
    struct codec c = codec_reader(changes);

    while (c.in.n != 0) {
        struct shard_record before, after;
        uint32_t replaces;

        shard_change_code(&c, &replaces, &after);
        if (c.rc != 0)
            return c.rc;
        fsm_shards_find(s, after.volume_id, after.id, &before);
        if (before.generation != replaces || !has_locations(&after, location_count) || !fsm_shards_have_room(s, &before, &after))
            continue;
        if (store(s, &after) != 0)
            return DFS_ENOMEM;
        s->bytes = s->bytes - snapshot_bytes(&before) + snapshot_bytes(&after);
        s->digest += digest_of(&after) - digest_of(&before);
        if (s->watch != NULL)
            s->watch(s->watch_arg, &before, &after);
    }
    return 0;
}

void fsm_shards_release(struct fsm_shards *s)
{
    for (struct row *row = id_table_next(&s->volumes, 0); row != NULL; row = id_table_next(&s->volumes, row->volume_id))
        for (struct stored *at = row->first, *next; at != NULL; at = next) {
            next = at->next;
            free(at);
        }
    id_table_release(&s->volumes);
    *s = (struct fsm_shards){0};
}
