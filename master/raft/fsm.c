/* Encodes, decodes and applies Raft log entries, and builds snapshots of the state. */
#include "master/raft/fsm.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/cluster/collection_role.h"

#define ENTRY_VERSION 1u

/* ---- bytes ---- */

static void code_ids(struct codec *c, struct fsm_ids *ids)
{
    codec_u64(c, &ids->key_high_water);
    codec_u32(c, &ids->max_volume_id);
    codec_u64(c, &ids->term_base);
    codec_u32(c, &ids->servers);
    codec_bool(c, &ids->unconfirmed);
    codec_bool(c, &ids->open);
    codec_text(c, ids->cluster_id, sizeof ids->cluster_id);
    codec_text(c, ids->cluster_key, sizeof ids->cluster_key);
    /* Both go into headers and files as they are. */
    codec_require(c, ids->cluster_id[0] == '\0' || uuid_is_text(bytes_str(ids->cluster_id)));
    codec_require(c, ids->cluster_key[0] == '\0' || cluster_key_is_text(ids->cluster_key));
}

static void code_location(struct codec *c, struct fsm_location *p)
{
    codec_u32(c, &p->number);
    codec_u8(c, &p->use);
    codec_text(c, p->uuid, sizeof p->uuid);
    codec_text(c, p->server, sizeof p->server);
    codec_require(c, p->use <= LOCATION_BOTH_DRAINING);
}

static void code_plan(struct codec *c, struct fsm_plan *p)
{
    codec_u32(c, &p->volume_id);
    codec_count(c, &p->count, FSM_REPLICAS_MAX);
    for (uint32_t i = 0; i < p->count; i++)
        codec_u32(c, &p->locations[i]);
}

static void code_lock(struct codec *c, struct fsm_lock *l)
{
    codec_text(c, l->name, sizeof l->name);
    codec_text(c, l->client, sizeof l->client);
    codec_text(c, l->message, sizeof l->message);
    codec_u64(c, &l->token);
    codec_u64(c, &l->time_ns);
}

static void code_changes(struct codec *c, struct bytes *changes)
{
    struct set_record set;
    uint32_t replaces;

    if (!c->reads) {
        codec_append(c, *changes);
        return;
    }
    *changes = c->in;
    while (c->rc == 0 && c->in.n != 0)
        set_change_code(c, &replaces, &set);
}

static void code_shard_changes(struct codec *c, struct bytes *changes)
{
    struct shard_record record;
    uint32_t replaces;

    if (!c->reads) {
        codec_append(c, *changes);
        return;
    }
    *changes = c->in;
    while (c->rc == 0 && c->in.n != 0)
        shard_change_code(c, &replaces, &record);
}

void disk_key_code(struct codec *c, struct disk_key *key)
{
    codec_u64(c, &key->id);
    codec_text(c, key->disks, sizeof key->disks);
    codec_bool(c, &key->is_read_only);
    codec_u64(c, &key->created_s);
    codec_text(c, key->secret, sizeof key->secret);
    codec_require(c, disk_key_is_valid(key));
}

static void code_body(struct codec *c, struct entry *e)
{
    switch (e->op) {
    case ENTRY_IMPORT:
    case ENTRY_KEYS:
        code_ids(c, &e->ids);
        break;
    case ENTRY_LOCATION:
        code_location(c, &e->location);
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
    case ENTRY_FEATURE:
        codec_u32(c, &e->feature_version);
        break;
    case ENTRY_SETS:
        code_changes(c, &e->changes);
        break;
    case ENTRY_DROP:
        codec_u64(c, &e->collection);
        break;
    case ENTRY_MIN_REPLICAS:
        codec_u8(c, &e->min_replicas);
        codec_require(c, e->min_replicas <= MIN_REPLICAS_ONE);
        break;
    case ENTRY_JOURNAL_CHANGE:
        journal_change_code(c, &e->journal_change);
        break;
    case ENTRY_JOURNALS_HEADER:
        fsm_journals_code_header(c, &e->journals);
        break;
    case ENTRY_JOURNAL_REGISTER:
        fsm_journal_code(c, &e->journal);
        break;
    case ENTRY_POLICY:
        policy_change_code(c, &e->policy_change);
        break;
    case ENTRY_SHARD_SETS:
        code_shard_changes(c, &e->changes);
        break;
    case ENTRY_SUPERSEDE:
        codec_u32(c, &e->superseded.volume_id);
        codec_u64(c, &e->superseded.encoded_ns);
        codec_require(c, e->superseded.volume_id != 0);
        break;
    case ENTRY_ADD_DISK_KEY:
        disk_key_code(c, &e->disk_key);
        break;
    case ENTRY_REMOVE_DISK_KEY:
        codec_u64(c, &e->disk_key.id);
        break;
    case ENTRY_MACHINES:
        machines_change_code(c, &e->machines_change);
        break;
    case ENTRY_ALLOWLIST:
        codec_bytes(c, &e->allowlist);
        codec_require(c, e->allowlist.n != 0 && memchr(e->allowlist.p, '\0', e->allowlist.n) == NULL);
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
    if (op > ENTRY_ALLOWLIST || version != ENTRY_VERSION)
        return DFS_EVERSION;
    memset(out, 0, sizeof *out);
    out->op = op;
    code_body(&c, out);
    codec_require(&c, c.in.n == 0);
    return c.rc;
}

/* ---- applying ---- */

void fsm_ids_merge(struct fsm_ids *ids, const struct fsm_ids *newer)
{
    struct fsm_ids old = *ids;

    *ids = *newer;
    if (ids->key_high_water < old.key_high_water)
        ids->key_high_water = old.key_high_water;
    if (ids->max_volume_id < old.max_volume_id)
        ids->max_volume_id = old.max_volume_id;
    if (ids->term_base < old.term_base)
        ids->term_base = old.term_base;
}

static int put_location(struct fsm *fsm, const struct fsm_location *location)
{
    if (location->number == 0 || location->number > fsm->location_count + 1 || location->number > FSM_LOCATIONS_MAX)
        return 0;
    if (!ARRAY_RESERVE(fsm->locations, fsm->location_cap, fsm->location_count + 1))
        return DFS_ENOMEM;
    fsm->location_count += location->number > fsm->location_count;
    fsm->locations[location->number - 1] = *location;
    return 0;
}

/* The index at which that volume's plan is, or would be inserted. */
static uint32_t plan_position(const struct fsm *fsm, uint32_t volume_id)
{
    return lower_bound_u32(fsm->plans, sizeof *fsm->plans, fsm->plan_count, volume_id);
}

const struct fsm_plan *fsm_plan(const struct fsm *fsm, uint32_t volume_id)
{
    uint32_t at = plan_position(fsm, volume_id);

    return at < fsm->plan_count && fsm->plans[at].volume_id == volume_id ? &fsm->plans[at] : NULL;
}

static void drop_plan(struct fsm *fsm, uint32_t volume_id)
{
    uint32_t at = plan_position(fsm, volume_id);

    if (at == fsm->plan_count || fsm->plans[at].volume_id != volume_id)
        return;
    ARRAY_REMOVE(fsm->plans, fsm->plan_count, at);
}

static int put_plan(struct fsm *fsm, const struct fsm_plan *plan)
{
    uint32_t at;

    if (!ARRAY_RESERVE(fsm->plans, fsm->plan_cap, fsm->plan_count + 1))
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < plan->count; i++)
        if (plan->locations[i] == 0 || plan->locations[i] > fsm->location_count)
            return 0;
    drop_plan(fsm, plan->volume_id);
    if (fsm->plan_count == FSM_PLANS_MAX)
        return 0;
    at = plan_position(fsm, plan->volume_id);
    ARRAY_INSERT(fsm->plans, fsm->plan_count, at, *plan);
    if (fsm->ids.max_volume_id < plan->volume_id)
        fsm->ids.max_volume_id = plan->volume_id;
    return 0;
}

/* lock_count when there is none. */
static uint32_t lock_position(const struct fsm *fsm, const char *name)
{
    uint32_t at = 0;

    while (at < fsm->lock_count && strcmp(fsm->locks[at].name, name) != 0)
        at++;
    return at;
}

const struct fsm_lock *fsm_lock(const struct fsm *fsm, const char *name)
{
    uint32_t at = lock_position(fsm, name);

    return at < fsm->lock_count ? &fsm->locks[at] : NULL;
}

static int put_lock(struct fsm *fsm, const struct fsm_lock *lock)
{
    uint32_t at = lock_position(fsm, lock->name);

    if (at == FSM_LOCKS_MAX)
        return 0;
    if (!ARRAY_RESERVE(fsm->locks, fsm->lock_cap, fsm->lock_count + 1))
        return DFS_ENOMEM;
    fsm->lock_count += at == fsm->lock_count;
    fsm->locks[at] = *lock;
    return 0;
}

static void drop_lock(struct fsm *fsm, const struct fsm_lock *lock)
{
    uint32_t at = lock_position(fsm, lock->name);

    if (at < fsm->lock_count && fsm->locks[at].token == lock->token)
        fsm->locks[at] = fsm->locks[--fsm->lock_count];
}

bool fsm_supersedes(const struct fsm *fsm, uint32_t volume_id, uint64_t encoded_ns)
{
    const struct fsm_superseded *row = id_table_find(&fsm->superseded, volume_id);

    return row != NULL && encoded_ns <= row->encoded_ns;
}

static int put_superseded(struct fsm *fsm, const struct fsm_superseded *s)
{
    struct fsm_superseded *row = id_table_get(&fsm->superseded, s->volume_id, sizeof *row);

    if (row == NULL)
        return DFS_ENOMEM;
    row->encoded_ns = max_u64(row->encoded_ns, s->encoded_ns);
    return 0;
}

static void drop_oldest_emptied(struct id_table *t)
{
    const struct fsm_emptied *oldest = id_table_next(t, 0);

    for (const struct fsm_emptied *e = oldest; e != NULL; e = id_table_next(t, e->volume_id))
        if (e->serial < oldest->serial)
            oldest = e;
    if (oldest != NULL)
        id_table_remove(t, oldest->volume_id);
}

static int put_emptied(struct fsm *fsm, uint32_t volume_id, uint32_t serial)
{
    if (fsm->brief || volume_id == 0)
        return 0;
    if (id_table_find(&fsm->emptied, volume_id) != NULL)
        id_table_remove(&fsm->emptied, volume_id);
    if (serial == 0)
        return 0;
    if (fsm->emptied.count == FSM_EMPTIED_MAX)
        drop_oldest_emptied(&fsm->emptied);
    struct fsm_emptied *row = id_table_get(&fsm->emptied, volume_id, sizeof *row);

    if (row == NULL)
        return DFS_ENOMEM;
    row->serial = serial;
    fsm->emptied_serial = (uint32_t)max_u64(fsm->emptied_serial, serial);
    return 0;
}

static int apply_to_journals(struct fsm *fsm, const struct entry *e)
{
    if (fsm->feature_version < FEATURE_JOURNALS || fsm->brief)
        return 0;
    if (e->op == ENTRY_JOURNAL_CHANGE)
        return fsm_journals_apply(&fsm->journals, &e->journal_change);
    if (e->op == ENTRY_JOURNAL_REGISTER)
        return fsm_journals_restore(&fsm->journals, &e->journal);
    fsm_journals_restore_header(&fsm->journals, &e->journals);
    return 0;
}

static int put_allowlist(struct fsm *fsm, struct bytes text)
{
    free(fsm->allowlist);
    fsm->allowlist = strndup(text.p, text.n);
    fsm->feature_version = (uint32_t)max_u64(fsm->feature_version, FEATURE_ALLOWLIST);
    return fsm->allowlist != NULL ? 0 : DFS_ENOMEM;
}

int fsm_apply(struct fsm *fsm, const struct entry *e)
{
    switch (e->op) {
    case ENTRY_IMPORT:
    case ENTRY_KEYS:
        /* Servers have reported volumes or terms that this log lacks, so it is from a backup. */
        if (e->ids.unconfirmed > fsm->ids.unconfirmed || e->ids.term_base > fsm->ids.term_base)
            fsm_sets_mark_unconfirmed(&fsm->sets);
        if (e->ids.term_base > fsm->ids.term_base)
            fsm_journals_mark_stale(&fsm->journals);
        fsm_ids_merge(&fsm->ids, &e->ids);
        if (fsm->is_new && fsm->ids.unconfirmed)
            fsm->balance.mode = BALANCE_MODE_UNSET;
        fsm->is_new &= !fsm->ids.unconfirmed; /* the volume servers had data before this state existed */
        break;
    case ENTRY_LOCATION:
        if (e->location.number == 0)
            fsm->may_lack_sets = e->location.use == LOCATION_IN_USE;
        return fsm->brief ? 0 : put_location(fsm, &e->location);
    case ENTRY_PLAN:
        return put_plan(fsm, &e->plan);
    case ENTRY_MADE:
    case ENTRY_VOID:
        drop_plan(fsm, e->volume_id);
        if (e->volume_id == 0)
            fsm->is_new = e->op == ENTRY_MADE && !fsm->ids.unconfirmed;
        break;
    case ENTRY_LOCK:
        return put_lock(fsm, &e->lock);
    case ENTRY_UNLOCK:
        if (e->lock.time_ns == ENTRY_EMPTIED_TIME)
            return put_emptied(fsm, (uint32_t)e->lock.token, (uint32_t)(e->lock.token >> 32));
        if (e->lock.time_ns >= BALANCE_FIELD_MODE && e->lock.time_ns <= BALANCE_FIELD_PIN)
            return fsm->brief ? 0 : fsm_balance_apply(&fsm->balance, e->lock.time_ns, e->lock.token);
        if (e->lock.time_ns >= REPLICATION_FIELD_STAGE && e->lock.time_ns <= REPLICATION_FIELD_TEMPORARY)
            fsm_replication_apply(&fsm->replication, &fsm->policies, e->lock.time_ns, e->lock.token);
        else
            drop_lock(fsm, &e->lock);
        break;
    case ENTRY_FEATURE:
        if (e->feature_version > FEATURE_LATEST)
            return DFS_EVERSION;
        if (e->feature_version > fsm->feature_version)
            fsm->feature_version = e->feature_version;
        break;
    case ENTRY_SETS:
        return fsm->feature_version >= FEATURE_SETS && !fsm->brief ? fsm_sets_change(&fsm->sets, e->changes, fsm->location_count)
                                                                   : 0;
    case ENTRY_DROP:
        fsm_sets_drop(&fsm->sets, e->collection);
        break;
    case ENTRY_MIN_REPLICAS:
        if (fsm->feature_version >= FEATURE_MIN_REPLICAS)
            fsm->min_replicas = e->min_replicas;
        fsm->is_new = false;
        break;
    case ENTRY_JOURNAL_CHANGE:
    case ENTRY_JOURNALS_HEADER:
    case ENTRY_JOURNAL_REGISTER:
        return apply_to_journals(fsm, e);
    case ENTRY_POLICY:
        return fsm->feature_version >= FEATURE_POLICIES && !fsm->brief ? fsm_policies_apply(&fsm->policies, &e->policy_change) : 0;
    case ENTRY_SHARD_SETS:
        return fsm->feature_version >= FEATURE_SHARDS && !fsm->brief
                   ? fsm_shards_change(&fsm->shards, e->changes, fsm->location_count)
                   : 0;
    case ENTRY_SUPERSEDE:
        return fsm->feature_version >= FEATURE_SHARDS && !fsm->brief ? put_superseded(fsm, &e->superseded) : 0;
    case ENTRY_ADD_DISK_KEY:
        return fsm->feature_version >= FEATURE_DISK_CLIENTS && !fsm->brief ? disk_keys_add(&fsm->disk_keys, &e->disk_key) : 0;
    case ENTRY_REMOVE_DISK_KEY:
        disk_keys_remove(&fsm->disk_keys, e->disk_key.id);
        break;
    case ENTRY_MACHINES:
        fsm->feature_version = (uint32_t)max_u64(fsm->feature_version, FEATURE_MACHINES);
        return fsm->brief ? 0 : fsm_machines_apply(&fsm->machines, &e->machines_change);
    case ENTRY_ALLOWLIST:
        return put_allowlist(fsm, e->allowlist);
    }
    return 0;
}

/* ---- snapshots: the shortest sequence of entries that rebuilds the state ---- */

static void encode_machines(const struct fsm_machines *machines, struct codec *out)
{
    struct codec records = {0};
    const struct entry e = {.op = ENTRY_MACHINES, .machines_change = fsm_machines_as_change(machines, &records)};

    if (records.rc != 0)
        out->rc = records.rc;
    else if (machines->revision != 0)
        entry_encode(&e, out);
    codec_release(&records);
}

static void encode_without_sets(const struct fsm *fsm, struct codec *out)
{
    entry_encode(&(struct entry){.op = ENTRY_FEATURE, .feature_version = fsm->feature_version}, out);
    entry_encode(&(struct entry){.op = ENTRY_IMPORT, .ids = fsm->ids}, out);
    if (fsm->min_replicas != MIN_REPLICAS_ALL)
        entry_encode(&(struct entry){.op = ENTRY_MIN_REPLICAS, .min_replicas = fsm->min_replicas}, out);
    for (uint32_t i = 0; i < fsm->location_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_LOCATION, .location = fsm->locations[i]}, out);
    for (uint32_t i = 0; i < fsm->plan_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_PLAN, .plan = fsm->plans[i]}, out);
    for (uint32_t i = 0; i < fsm->lock_count; i++)
        entry_encode(&(struct entry){.op = ENTRY_LOCK, .lock = fsm->locks[i]}, out);
    if (fsm->feature_version >= FEATURE_JOURNALS)
        entry_encode(&(struct entry){.op = ENTRY_JOURNALS_HEADER, .journals = fsm->journals}, out);
    for (uint32_t i = 0; i < fsm->journals.count; i++)
        entry_encode(&(struct entry){.op = ENTRY_JOURNAL_REGISTER, .journal = fsm->journals.all[i]}, out);
    for (uint32_t i = 0; i < fsm->policies.count; i++)
        entry_encode(&(struct entry){.op = ENTRY_POLICY, .policy_change = policy_as_change(&fsm->policies.all[i])}, out);
    for (const struct fsm_superseded *s = id_table_next(&fsm->superseded, 0); s != NULL;
         s = id_table_next(&fsm->superseded, s->volume_id))
        entry_encode(&(struct entry){.op = ENTRY_SUPERSEDE, .superseded = *s}, out);
    for (uint32_t i = 0; i < fsm->disk_keys.count; i++)
        entry_encode(&(struct entry){.op = ENTRY_ADD_DISK_KEY, .disk_key = fsm->disk_keys.all[i]}, out);
    encode_machines(&fsm->machines, out);
    if (fsm->allowlist != NULL)
        entry_encode(&(struct entry){.op = ENTRY_ALLOWLIST, .allowlist = bytes_str(fsm->allowlist)}, out);
}

static void encode_balance(const struct fsm_balance *b, struct codec *out)
{
    if (b->mode != BALANCE_MODE_UNSET)
        entry_encode(&ENTRY_BALANCE(BALANCE_FIELD_MODE, b->mode), out);
    if (b->run != BALANCE_RUN_NONE)
        entry_encode(&ENTRY_BALANCE(BALANCE_FIELD_RUN, b->run), out);
    for (const struct fsm_pin *p = id_table_next(&b->pins, 0); p != NULL; p = id_table_next(&b->pins, p->volume_id))
        entry_encode(&ENTRY_BALANCE(BALANCE_FIELD_PIN, balance_pin_value(p->volume_id, p->location)), out);
}

static void encode_replication(const struct fsm *fsm, struct codec *out)
{
    const struct fsm_replication *r = &fsm->replication;
    enum replication_stage earlier = r->only_moves ? REPLICATION_CHOSEN : REPLICATION_LOST;

    if (r->only_moves || r->is_recovered)
        entry_encode(&ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(earlier, r->value)), out);
    if (r->stage != REPLICATION_UNMANAGED)
        entry_encode(&ENTRY_REPLICATION(REPLICATION_FIELD_STAGE, replication_stage_value(r->stage, r->value)), out);
    for (uint32_t i = 0; i < fsm->policies.count; i++)
        if (fsm->policies.all[i].has_temporary_replication)
            entry_encode(&ENTRY_REPLICATION(REPLICATION_FIELD_TEMPORARY, fsm->policies.all[i].hash), out);
}

/* These are not part of the digest, because a snapshot of an earlier release may have dropped them. */
static void encode_optional(const struct fsm *fsm, struct codec *out)
{
    const struct id_table *emptied = &fsm->emptied;

    if (fsm->is_new)
        entry_encode(&ENTRY_CLUSTER_IS_NEW, out);
    if (fsm->may_lack_sets)
        entry_encode(&ENTRY_MAY_LACK_SETS, out);
    for (const struct fsm_emptied *e = id_table_next(emptied, 0); e != NULL; e = id_table_next(emptied, e->volume_id))
        entry_encode(&ENTRY_EMPTIED(e->volume_id, e->serial), out);
    encode_balance(&fsm->balance, out);
    encode_replication(fsm, out);
}

/* Those of the volumes above `after`, up to `last`. */
static void encode_shard_sets(const struct fsm *fsm, uint32_t after, uint32_t last, struct codec *out)
{
    struct codec changes = {0};

    for (uint32_t id = after; (id = fsm_shards_next_volume(&fsm->shards, id)) != 0 && id <= last;)
        for (struct shard_record r = {0}; fsm_shards_next(&fsm->shards, id, r.id, &r);)
            shard_change_code(&changes, &(uint32_t){0}, &r);
    if (changes.rc != 0)
        out->rc = changes.rc;
    else if (changes.n != 0)
        entry_encode(&(struct entry){.op = ENTRY_SHARD_SETS, .changes = codec_written(&changes)}, out);
    codec_release(&changes);
}

bool fsm_encode_part(const struct fsm *fsm, uint32_t *cursor, struct codec *out)
{
    struct codec changes = {0};
    struct set_record set;
    uint32_t after = *cursor;
    bool more;

    if (*cursor == 0) {
        encode_without_sets(fsm, out);
        encode_optional(fsm, out);
    }
    while ((more = fsm_sets_next(&fsm->sets, *cursor, &set)) && changes.n < SET_CHANGES_BYTES_MAX) {
        set_change_code(&changes, &(uint32_t){0}, &set);
        *cursor = set.volume_id;
    }
    if (changes.rc != 0)
        out->rc = changes.rc;
    else if (changes.n != 0)
        entry_encode(&(struct entry){.op = ENTRY_SETS, .changes = codec_written(&changes)}, out);
    codec_release(&changes);
    encode_shard_sets(fsm, after, more ? *cursor : UINT32_MAX, out);
    return more && out->rc == 0;
}

void fsm_encode(const struct fsm *fsm, struct codec *out)
{
    for (uint32_t cursor = 0; fsm_encode_part(fsm, &cursor, out);)
        continue;
}

int fsm_apply_bytes(struct fsm *fsm, struct bytes in)
{
    while (in.n != 0) {
        size_t n = ENTRY_HEAD_BYTES + (in.n >= ENTRY_HEAD_BYTES ? (size_t)be32_get(in.p + 4) : 0);
        struct entry e;
        int rc = n <= in.n ? entry_decode(bytes_of(in.p, n), &e) : DFS_ECORRUPT;

        if (rc == 0)
            rc = fsm_apply(fsm, &e);
        if (rc != 0)
            return rc;
        in = bytes_of(in.p + n, in.n - n);
    }
    return 0;
}

uint32_t fsm_digest(const struct fsm *fsm)
{
    struct codec c = {0};
    uint32_t crc;

    encode_without_sets(fsm, &c);
    crc = c.rc == 0 ? crc32c(0, c.out, c.n) + fsm->sets.digest + fsm->shards.digest : 0;
    codec_release(&c);
    return crc;
}

void fsm_release(struct fsm *fsm)
{
    free(fsm->locations);
    free(fsm->plans);
    free(fsm->locks);
    free(fsm->allowlist);
    fsm_sets_release(&fsm->sets);
    fsm_shards_release(&fsm->shards);
    id_table_release(&fsm->superseded);
    id_table_release(&fsm->emptied);
    id_table_release(&fsm->balance.pins);
    fsm_journals_release(&fsm->journals);
    fsm_policies_release(&fsm->policies);
    disk_keys_release(&fsm->disk_keys);
    fsm_machines_release(&fsm->machines);
    *fsm = (struct fsm){0};
}
