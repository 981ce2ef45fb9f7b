#include "master/group/agreed.h"

#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"

#define ENTRY_VERSION 1u

/* ---- bytes ---- */

static void code_ids(struct codec *c, struct agreed_ids *ids)
{
    codec_u64(c, &ids->key_ceiling);
    codec_u32(c, &ids->max_volume_id);
    codec_u64(c, &ids->term_base);
    codec_u32(c, &ids->servers);
    codec_bool(c, &ids->unsure);
    codec_bool(c, &ids->open);
    codec_text(c, ids->cluster_id, sizeof ids->cluster_id);
    codec_text(c, ids->cluster_key, sizeof ids->cluster_key);
    /* Both go into headers and files as they are. */
    codec_require(c, ids->cluster_id[0] == '\0' || uuid_is_text(bytes_str(ids->cluster_id)));
    codec_require(c, ids->cluster_key[0] == '\0' || cluster_key_is_text(ids->cluster_key));
}

static void code_place(struct codec *c, struct agreed_place *p)
{
    codec_u32(c, &p->number);
    codec_u8(c, &p->use);
    codec_text(c, p->uuid, sizeof p->uuid);
    codec_text(c, p->server, sizeof p->server);
    codec_require(c, p->use <= PLACE_REPLACED);
}

static void code_plan(struct codec *c, struct agreed_plan *p)
{
    codec_u32(c, &p->volume_id);
    codec_count(c, &p->count, AGREED_COPIES_MAX);
    for (uint32_t i = 0; i < p->count; i++)
        codec_u32(c, &p->places[i]);
}

static void code_lock(struct codec *c, struct agreed_lock *l)
{
    codec_text(c, l->name, sizeof l->name);
    codec_text(c, l->client, sizeof l->client);
    codec_text(c, l->message, sizeof l->message);
    codec_u64(c, &l->token);
    codec_u64(c, &l->time_ns);
}

static void code_changes(struct codec *c, struct bytes *changes)
{
    struct agreed_set set;
    uint32_t replaces;

    if (!c->reads) {
        codec_append(c, *changes);
        return;
    }
    *changes = c->in;
    while (c->rc == 0 && c->in.n != 0)
        set_change_code(c, &replaces, &set);
}

static void code_body(struct codec *c, struct entry *e)
{
    switch (e->op) {
    case ENTRY_IMPORT:
    case ENTRY_KEYS:
        code_ids(c, &e->ids);
        break;
    case ENTRY_PLACE:
        code_place(c, &e->place);
        break;
    case ENTRY_PLAN:
        code_plan(c, &e->plan);
        break;
    case ENTRY_MADE:
    case ENTRY_VOID:
        codec_u32(c, &e->volume_id);
        break;
    case ENTRY_LOCK:
    case ENTRY_UNLOCK:
        code_lock(c, &e->lock);
        break;
    case ENTRY_LEVEL:
        codec_u32(c, &e->level);
        break;
    case ENTRY_SETS:
        code_changes(c, &e->changes);
        break;
    case ENTRY_DROP:
        codec_u64(c, &e->collection);
        break;
    }
}

void entry_encode(const struct entry *e, struct codec *out)
{
    struct entry copy = *e;
    uint16_t op = (uint16_t)e->op, version = ENTRY_VERSION;
    uint32_t length = 0;
    size_t body_at;

    codec_u16(out, &op);
    codec_u16(out, &version);
    codec_u32(out, &length);
    body_at = out->n;
    code_body(out, &copy);
    if (out->rc == 0)
        be32_put(out->out + body_at - sizeof length, (uint32_t)(out->n - body_at));
}

int entry_decode(struct bytes in, struct entry *out)
{
    struct codec c = codec_reader(in);
    uint16_t op, version;
    uint32_t length;

    codec_u16(&c, &op);
    codec_u16(&c, &version);
    codec_u32(&c, &length);
    if (c.rc != 0 || op == 0 || length != c.in.n)
        return DFS_ECORRUPT;
    if (op > ENTRY_DROP || version != ENTRY_VERSION)
        return DFS_EVERSION;
    memset(out, 0, sizeof *out);
    out->op = op;
    code_body(&c, out);
    codec_require(&c, c.in.n == 0);
    return c.rc;
}

/* ---- applying ---- */

/* The array with room for one more element; NULL when there is no memory, and it is as it was. */
static void *with_room(void *array, uint32_t count, uint32_t *cap, size_t element_bytes)
{
    uint32_t more = count + count / 2 + 4;

    if (count < *cap)
        return array;
    array = reallocarray(array, more, element_bytes);
    if (array != NULL)
        *cap = more;
    return array;
}

void agreed_ids_merge(struct agreed_ids *ids, const struct agreed_ids *newer)
{
    struct agreed_ids old = *ids;

    *ids = *newer;
    if (ids->key_ceiling < old.key_ceiling)
        ids->key_ceiling = old.key_ceiling;
    if (ids->max_volume_id < old.max_volume_id)
        ids->max_volume_id = old.max_volume_id;
    if (ids->term_base < old.term_base)
        ids->term_base = old.term_base;
}

static int put_place(struct agreed *a, const struct agreed_place *place)
{
    struct agreed_place *places;

    if (place->number == 0 || place->number > a->place_count + 1 || place->number > AGREED_PLACES_MAX)
        return 0;
    places = with_room(a->places, a->place_count, &a->place_cap, sizeof *places);
    if (places == NULL)
        return DFS_ENOMEM;
    a->places = places;
    a->place_count += place->number > a->place_count;
    places[place->number - 1] = *place;
    return 0;
}

/* Where the plan of that volume stands, or would. */
static uint32_t plan_position(const struct agreed *a, uint32_t volume_id)
{
    uint32_t low = 0, high = a->plan_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (a->plans[middle].volume_id < volume_id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct agreed_plan *agreed_plan(const struct agreed *a, uint32_t volume_id)
{
    uint32_t at = plan_position(a, volume_id);

    return at < a->plan_count && a->plans[at].volume_id == volume_id ? &a->plans[at] : NULL;
}

static void drop_plan(struct agreed *a, uint32_t volume_id)
{
    uint32_t at = plan_position(a, volume_id);

    if (at == a->plan_count || a->plans[at].volume_id != volume_id)
        return;
    a->plan_count--;
    memmove(&a->plans[at], &a->plans[at + 1], (a->plan_count - at) * sizeof *a->plans);
}

static int put_plan(struct agreed *a, const struct agreed_plan *plan)
{
    struct agreed_plan *plans = with_room(a->plans, a->plan_count, &a->plan_cap, sizeof *plans);
    uint32_t at;

    if (plans == NULL)
        return DFS_ENOMEM;
    a->plans = plans;
    for (uint32_t i = 0; i < plan->count; i++)
        if (plan->places[i] == 0 || plan->places[i] > a->place_count)
            return 0;
    drop_plan(a, plan->volume_id);
    if (a->plan_count == AGREED_PLANS_MAX)
        return 0;
    at = plan_position(a, plan->volume_id);
    memmove(&plans[at + 1], &plans[at], (a->plan_count - at) * sizeof *plans);
    plans[at] = *plan;
    a->plan_count++;
    if (a->ids.max_volume_id < plan->volume_id)
        a->ids.max_volume_id = plan->volume_id;
    return 0;
}

/* lock_count when there is none. */
static uint32_t lock_position(const struct agreed *a, const char *name)
{
    uint32_t at = 0;

    while (at < a->lock_count && strcmp(a->locks[at].name, name) != 0)
        at++;
    return at;
}

const struct agreed_lock *agreed_lock(const struct agreed *a, const char *name)
{
    uint32_t at = lock_position(a, name);

    return at < a->lock_count ? &a->locks[at] : NULL;
}

static int put_lock(struct agreed *a, const struct agreed_lock *lock)
{
    uint32_t at = lock_position(a, lock->name);
    struct agreed_lock *locks;

    if (at == AGREED_LOCKS_MAX)
        return 0;
    locks = with_room(a->locks, a->lock_count, &a->lock_cap, sizeof *locks);
    if (locks == NULL)
        return DFS_ENOMEM;
    a->locks = locks;
    a->lock_count += at == a->lock_count;
    locks[at] = *lock;
    return 0;
}

static void drop_lock(struct agreed *a, const struct agreed_lock *lock)
{
    uint32_t at = lock_position(a, lock->name);

    if (at < a->lock_count && a->locks[at].token == lock->token)
        a->locks[at] = a->locks[--a->lock_count];
}

int agreed_apply(struct agreed *a, const struct entry *e)
{
    switch (e->op) {
    case ENTRY_IMPORT:
    case ENTRY_KEYS:
        /* Servers have told of volumes or terms that this log lacks: it is from a backup. */
        if (e->ids.unsure > a->ids.unsure || e->ids.term_base > a->ids.term_base)
            agreed_sets_doubt(&a->sets);
        agreed_ids_merge(&a->ids, &e->ids);
        break;
    case ENTRY_PLACE:
        return a->brief ? 0 : put_place(a, &e->place);
    case ENTRY_PLAN:
        return put_plan(a, &e->plan);
    case ENTRY_MADE:
    case ENTRY_VOID:
        drop_plan(a, e->volume_id);
        break;
    case ENTRY_LOCK:
        return put_lock(a, &e->lock);
    case ENTRY_UNLOCK:
        drop_lock(a, &e->lock);
        break;
    case ENTRY_LEVEL:
        if (e->level > LEVEL_UNDERSTOOD)
            return DFS_EVERSION;
        if (e->level > a->level)
            a->level = e->level;
        break;
    case ENTRY_SETS:
        return a->level >= LEVEL_SETS && !a->brief ? agreed_sets_change(&a->sets, e->changes, a->place_count) : 0;
    case ENTRY_DROP:
        agreed_sets_drop(&a->sets, e->collection);
        break;
    }
    return 0;
}

/* ---- snapshots: the fewest entries that make the state, one behind the other ---- */

static void encode_without_sets(const struct agreed *a, struct codec *out)
{
    entry_encode(&(struct entry){.op = ENTRY_LEVEL, .level = a->level}, out);
    entry_encode(&(struct entry){.op = ENTRY_IMPORT, .ids = a->ids}, out);
    for (uint32_t i = 0; i < a->place_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_PLACE, .place = a->places[i]}, out);
    for (uint32_t i = 0; i < a->plan_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_PLAN, .plan = a->plans[i]}, out);
    for (uint32_t i = 0; i < a->lock_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_LOCK, .lock = a->locks[i]}, out);
}

bool agreed_encode_part(const struct agreed *a, uint32_t *cursor, struct codec *out)
{
    struct codec changes = {0};
    struct agreed_set set;
    bool more;

    if (*cursor == 0)
        encode_without_sets(a, out);
    while ((more = agreed_sets_next(&a->sets, *cursor, &set)) && changes.n < SET_CHANGES_BYTES_MAX) {
        set_change_code(&changes, &(uint32_t){0}, &set);
        *cursor = set.volume_id;
    }
    if (changes.rc != 0)
        out->rc = changes.rc;
    else if (changes.n != 0)
        entry_encode(&(struct entry){.op = ENTRY_SETS, .changes = codec_written(&changes)}, out);
    codec_release(&changes);
    return more && out->rc == 0;
}

void agreed_encode(const struct agreed *a, struct codec *out)
{
    for (uint32_t cursor = 0; agreed_encode_part(a, &cursor, out);)
        continue;
}

int agreed_apply_bytes(struct agreed *a, struct bytes in)
{
    while (in.n != 0) {
        size_t n = ENTRY_HEAD_BYTES + (in.n >= ENTRY_HEAD_BYTES ? (size_t)be32_get(in.p + 4) : 0);
        struct entry e;
        int rc = n <= in.n ? entry_decode(bytes_of(in.p, n), &e) : DFS_ECORRUPT;

        if (rc == 0)
            rc = agreed_apply(a, &e);
        if (rc != 0)
            return rc;
        in = bytes_of(in.p + n, in.n - n);
    }
    return 0;
}

uint32_t agreed_digest(const struct agreed *a)
{
    struct codec c = {0};
    uint32_t crc;

    encode_without_sets(a, &c);
    crc = c.rc == 0 ? crc32c(0, c.out, c.n) + a->sets.digest : 0;
    codec_release(&c);
    return crc;
}

void agreed_release(struct agreed *a)
{
    free(a->places);
    free(a->plans);
    free(a->locks);
    agreed_sets_release(&a->sets);
    *a = (struct agreed){0};
}
