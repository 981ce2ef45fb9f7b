/* Stores the committed replica sets in a compact table, and applies changes to them. */
#include "master/raft/fsm_sets.h"

#include <sodium.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "needle/replica_placement.h"

#define ROW_MEMBERS 3u
#define HAS_CODING  0x80u

struct row {
    uint32_t volume_id, generation;
    uint64_t collection;
    union __attribute__((packed, aligned(4))) {
        struct set_member few[ROW_MEMBERS];
        struct set_member *many;
    };
    uint8_t replication, flags, count;
    bool has_coding;
};
static_assert(sizeof(struct row) == 32, "there may be millions");

struct coding_row {
    uint32_t volume_id;
    struct set_coding coding;
};

/* ---- erasure coding ---- */

uint32_t set_coding_replicas(const struct set_coding *c, uint8_t replication)
{
    uint32_t replicas = c->replicas != 0 ? c->replicas : fsm_replica_count(replication);

    return replicas < 2 && (c->ids[0] | c->ids[1]) != 0 ? 2 : replicas;
}

uint64_t set_coding_find(const struct set_coding *c, enum shard_set_state state)
{
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++)
        if (c->states[i] == state)
            return c->ids[i];
    return 0;
}

/* SET_SHARD_SETS_MAX when it is not listed. */
static uint32_t coding_position(const struct set_coding *c, uint64_t id)
{
    uint32_t at = 0;

    while (at < SET_SHARD_SETS_MAX && c->ids[at] != id)
        at++;
    return at;
}

enum shard_set_state set_coding_state(const struct set_coding *c, uint64_t id)
{
    uint32_t at = coding_position(c, id);

    return at < SET_SHARD_SETS_MAX ? c->states[at] : SHARD_SET_UNLISTED;
}

bool set_coding_put(struct set_coding *c, uint64_t id, enum shard_set_state state)
{
    uint32_t at = coding_position(c, id);

    if (at == SET_SHARD_SETS_MAX)
        at = coding_position(c, 0);
    if (at == SET_SHARD_SETS_MAX)
        return state == SHARD_SET_UNLISTED;
    c->ids[at] = state != SHARD_SET_UNLISTED ? id : 0;
    c->states[at] = (uint8_t)state;
    return true;
}

bool set_coding_equal(const struct set_coding *a, const struct set_coding *b)
{
    return memcmp(a->ids, b->ids, sizeof a->ids) == 0 && memcmp(a->states, b->states, sizeof a->states) == 0 &&
           a->replicas == b->replicas;
}

static bool has_coding(const struct set_record *set)
{
    return set_record_is_coded(set) || set->coding.replicas != 0;
}

static bool coding_is_valid(const struct set_coding *c)
{
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++)
        if (c->states[i] > SHARD_SET_CLOSED || (c->ids[i] == 0) != (c->states[i] == SHARD_SET_UNLISTED))
            return false;
    if (c->ids[0] != 0 && (c->ids[0] == c->ids[1] || (c->states[0] == c->states[1] && c->states[0] <= SHARD_SET_CURRENT)))
        return false;
    return c->replicas <= FSM_MEMBERS_MAX;
}

static void code_coding(struct codec *c, struct set_coding *coding)
{
    codec_u8(c, &coding->replicas);
    for (uint32_t i = 0; i < SET_SHARD_SETS_MAX; i++) {
        codec_u64(c, &coding->ids[i]);
        codec_u8(c, &coding->states[i]);
    }
}

/* ---- one set ---- */

uint64_t fsm_collection_hash(const char *name)
{
    uint8_t hash[crypto_generichash_BYTES_MIN];

    if (name[0] == '\0')
        return 0;
    crypto_generichash(hash, sizeof hash, (const uint8_t *)name, strlen(name), NULL, 0);
    return be64_get(hash);
}

uint32_t fsm_replica_count(uint8_t replication)
{
    struct replica_placement placement = {0};

    replica_placement_from_byte(replication, &placement);
    return replica_placement_copies(placement);
}

/* set->count when it is not named. */
static uint32_t position(const struct set_record *set, uint32_t location)
{
    uint32_t at = 0;

    while (at < set->count && set->members[at].location != location)
        at++;
    return at;
}

enum replica_role set_record_role(const struct set_record *set, uint32_t location)
{
    uint32_t at = position(set, location);

    return at < set->count ? set->members[at].role : ROLE_OUTSIDE;
}

uint32_t set_record_count(const struct set_record *set, enum replica_role role)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < set->count; i++)
        count += set->members[i].role == role;
    return count;
}

bool set_record_put(struct set_record *set, uint32_t location, enum replica_role role)
{
    uint32_t at = position(set, location);

    if (role == ROLE_OUTSIDE) {
        if (at < set->count)
            set->count--;
        for (; at < set->count; at++)
            set->members[at] = set->members[at + 1];
        return true;
    }
    if (at == FSM_MEMBERS_MAX)
        return false;
    if (at == set->count)
        set->members[set->count++] = (struct set_member){.location = location & 0xffffff};
    set->members[at].role = role & 3u;
    return true;
}

bool set_record_is_valid(const struct set_record *set)
{
    struct replica_placement placement;

    if (set->volume_id == 0 || (set->flags & ~SET_FLAGS) != 0 || replica_placement_from_byte(set->replication, &placement) != 0)
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i].location == 0 || set->members[i].role == ROLE_OUTSIDE || position(set, set->members[i].location) != i)
            return false;
    if (!coding_is_valid(&set->coding))
        return false;
    if (set->generation == 0)
        return set->count == 0 && !has_coding(set);
    if (set->flags & SET_IS_DELETED)
        return true;
    return set_record_count(set, ROLE_FULL) > 0 &&
           !((set->flags & SET_IS_UNMANAGED) && set_record_count(set, ROLE_BACKFILLING) > 0);
}

static void code_member(struct codec *c, struct set_member *m)
{
    uint32_t word = c->reads ? 0 : (uint32_t)m->role << 30 | (uint32_t)m->leaving << 29 | (uint32_t)m->part << 24 | m->location;

    codec_u32(c, &word);
    *m = (struct set_member){
        .location = word & 0xffffff, .part = word >> 24 & 31, .leaving = word >> 29 & 1, .role = (uint8_t)(word >> 30) & 3u};
}

void set_change_code(struct codec *c, uint32_t *replaces, struct set_record *set)
{
    uint8_t count = 0;

    if (c->reads)
        set->coding = (struct set_coding){0};
    else
        count = (uint8_t)(set->count | (has_coding(set) ? HAS_CODING : 0));
    codec_u32(c, replaces);
    codec_u32(c, &set->volume_id);
    codec_u32(c, &set->generation);
    codec_u64(c, &set->collection);
    codec_u8(c, &set->replication);
    codec_u8(c, &set->flags);
    codec_u8(c, &count);
    set->count = count & (HAS_CODING - 1);
    codec_require(c, set->count <= FSM_MEMBERS_MAX);
    for (uint32_t i = 0; c->rc == 0 && i < set->count; i++)
        code_member(c, &set->members[i]);
    if (count & HAS_CODING)
        code_coding(c, &set->coding);
    codec_require(c, has_coding(set) == ((count & HAS_CODING) != 0));
    if (c->reads && c->rc == 0)
        codec_require(c, set_record_is_valid(set) && (set->generation != 0 ? set->generation > *replaces : *replaces != 0));
}

/* ---- all of them ---- */

static bool unpack(const struct fsm_sets *s, const struct row *row, struct set_record *out)
{
    if (row == NULL)
        return false;
    const struct coding_row *coded = row->has_coding ? id_table_find(&s->codings, row->volume_id) : NULL;

    out->coding = coded != NULL ? coded->coding : (struct set_coding){0};
    out->volume_id = row->volume_id;
    out->generation = row->generation;
    out->collection = row->collection;
    out->replication = row->replication;
    out->flags = row->flags;
    out->count = row->count;
    for (uint32_t i = 0; i < row->count; i++)
        out->members[i] = row->count > ROW_MEMBERS ? row->many[i] : row->few[i];
    return true;
}

bool fsm_sets_find(const struct fsm_sets *s, uint32_t volume_id, struct set_record *out)
{
    *out = (struct set_record){.volume_id = volume_id};
    return unpack(s, id_table_find(&s->rows, volume_id), out);
}

bool fsm_sets_next(const struct fsm_sets *s, uint32_t volume_id, struct set_record *out)
{
    return unpack(s, id_table_next(&s->rows, volume_id), out);
}

static uint32_t bytes_of_set(const struct set_record *set)
{
    return set->generation != 0 ? SET_CHANGE_BYTES(set->count) + (has_coding(set) ? SET_CODING_BYTES : 0) : 0;
}

static uint32_t digest_of(const struct set_record *set)
{
    uint64_t fields[] = {set->volume_id, set->generation, set->collection, set->replication, set->flags};
    uint64_t coding[] = {set->coding.ids[0], set->coding.ids[1], set->coding.states[0], set->coding.states[1],
                         set->coding.replicas};
    uint32_t crc = crc32c(crc32c(0, fields, sizeof fields), set->members, set->count * sizeof *set->members);

    if (set->generation == 0)
        return 0;
    return has_coding(set) ? crc32c(crc, coding, sizeof coding) : crc;
}

bool fsm_sets_have_room(const struct fsm_sets *s, const struct set_record *before, const struct set_record *after)
{
    return s->bytes - bytes_of_set(before) + bytes_of_set(after) <= FSM_SETS_BYTES_MAX;
}

static uint32_t collection_position(const struct fsm_sets *s, uint64_t collection)
{
    return lower_bound_u64(s->collections, sizeof *s->collections, s->collection_count, collection);
}

uint32_t fsm_sets_count(const struct fsm_sets *s, uint64_t collection)
{
    uint32_t at = collection_position(s, collection);

    return at < s->collection_count && s->collections[at].collection == collection ? s->collections[at].count : 0;
}

/* Adds the set to the count of its collection (sign 1), or subtracts it (-1).  The array has room for one more collection. */
static void count_set(struct fsm_sets *s, const struct set_record *set, int sign)
{
    if (set->generation == 0 || (set->flags & SET_IS_DELETED))
        return;
    uint32_t at = collection_position(s, set->collection), count = fsm_sets_count(s, set->collection);
    struct collection_sets *c = &s->collections[at];

    if (count == 0)
        ARRAY_INSERT(s->collections, s->collection_count, at, (struct collection_sets){0});
    *c = (struct collection_sets){set->collection, count + (uint32_t)sign};
    if (c->count == 0)
        ARRAY_REMOVE(s->collections, s->collection_count, at);
}

static void note_change(struct fsm_sets *s, const struct set_record *before, const struct set_record *after)
{
    count_set(s, before, -1);
    count_set(s, after, 1);
    s->bytes = s->bytes - bytes_of_set(before) + bytes_of_set(after);
    s->digest += digest_of(after) - digest_of(before);
    if (s->watch != NULL)
        s->watch(s->watch_arg, before, after);
}

static void release_row(struct row *row)
{
    if (row->count > ROW_MEMBERS)
        free(row->many);
}

static int store_coding(struct fsm_sets *s, const struct set_record *set)
{
    struct coding_row *row = has_coding(set) ? id_table_get(&s->codings, set->volume_id, sizeof *row) : NULL;

    if (row != NULL)
        row->coding = set->coding;
    else if (has_coding(set))
        return DFS_ENOMEM;
    else if (id_table_find(&s->codings, set->volume_id) != NULL)
        id_table_remove(&s->codings, set->volume_id);
    return 0;
}

static int store(struct fsm_sets *s, const struct set_record *set)
{
    size_t bytes = set->count * sizeof *set->members;
    struct set_member *many = set->count > ROW_MEMBERS ? malloc(bytes) : NULL;
    struct row *row = many != NULL || set->count <= ROW_MEMBERS ? id_table_get(&s->rows, set->volume_id, sizeof *row) : NULL;

    if (row == NULL) {
        free(many);
        return DFS_ENOMEM;
    }
    release_row(row);
    *row = (struct row){set->volume_id,   set->generation, set->collection, {.many = many},
                        set->replication, set->flags,      set->count,      has_coding(set)};
    memcpy(many != NULL ? many : row->few, set->members, bytes);
    if (set->generation == 0)
        id_table_remove(&s->rows, set->volume_id);
    return 0;
}

static bool has_locations(const struct set_record *set, uint32_t location_count)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (set->members[i].location > location_count)
            return false;
    return true;
}

int fsm_sets_change(struct fsm_sets *s, struct bytes changes, uint32_t location_count)
{
    struct codec c = codec_reader(changes);

    while (c.in.n != 0) {
        struct set_record before, after = {0};
        uint32_t replaces;

        set_change_code(&c, &replaces, &after);
        if (c.rc != 0)
            return c.rc;
        fsm_sets_find(s, after.volume_id, &before);
        if (before.generation != replaces || !has_locations(&after, location_count) || !fsm_sets_have_room(s, &before, &after))
            continue;
        if (!ARRAY_RESERVE(s->collections, s->collection_cap, s->collection_count + 1) || store_coding(s, &after) != 0 ||
            store(s, &after) != 0)
            return DFS_ENOMEM;
        note_change(s, &before, &after);
    }
    return 0;
}

#define ROWS_EACH(r, s) \
    for (struct row * (r) = id_table_next(&(s)->rows, 0); (r) != NULL; (r) = id_table_next(&(s)->rows, (r)->volume_id))

static void mark(struct fsm_sets *s, struct row *row, uint8_t flags, uint32_t generation)
{
    struct set_record before, after;

    unpack(s, row, &before);
    row->flags |= flags;
    row->generation = generation;
    unpack(s, row, &after);
    note_change(s, &before, &after);
}

void fsm_sets_drop(struct fsm_sets *s, uint64_t collection)
{
    ROWS_EACH(row, s)
        if (row->collection == collection && !(row->flags & SET_IS_DROPPED))
            mark(s, row, SET_IS_DELETED | SET_IS_DROPPED, row->generation + (row->generation < UINT32_MAX));
}

void fsm_sets_mark_unconfirmed(struct fsm_sets *s)
{
    ROWS_EACH(row, s)
        if (!(row->flags & (SET_IS_UNMANAGED | SET_IS_DELETED)))
            mark(s, row, SET_IS_UNCONFIRMED, row->generation);
}

uint32_t fsm_sets_in_collection(const struct fsm_sets *s, uint64_t collection)
{
    if (fsm_sets_count(s, collection) == 0) /* the leader often asks for collections that do not exist */
        return 0;
    ROWS_EACH(row, s)
        if (row->collection == collection && !(row->flags & SET_IS_DELETED))
            return row->volume_id;
    return 0;
}

void fsm_sets_release(struct fsm_sets *s)
{
    ROWS_EACH(row, s)
        release_row(row);
    id_table_release(&s->rows);
    id_table_release(&s->codings);
    free(s->collections);
    *s = (struct fsm_sets){0};
}
