/* Encodes, checks and applies changes to the journal registers. */
#include "master/raft/fsm_journals.h"

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* ---- bytes ---- */

static void code_register(struct codec *c, struct journal_register *r)
{
    uint8_t kind = (uint8_t)r->kind;

    codec_u64(c, &r->id);
    codec_text(c, r->name, sizeof r->name);
    codec_u8(c, &kind);
    r->kind = kind;
    codec_u64(c, &r->epoch);
    codec_u64(c, &r->holder);
    codec_text(c, r->address, sizeof r->address);
    codec_u32(c, &r->lease_ms);
    codec_u64(c, &r->version);
    codec_u32(c, &r->root.volume_id);
    codec_u64(c, &r->root.key);
    codec_u32(c, &r->root.cookie);
    codec_u64(c, &r->usage.size_bytes);
    codec_u64(c, &r->usage.live_bytes);
    codec_u64(c, &r->usage.stored_bytes);
    codec_u64(c, &r->usage.pinned_bytes);
    codec_u32(c, &r->usage.pins);
}

static void code_gateway(struct codec *c, struct gateway_name *g)
{
    codec_u64(c, &g->id);
    codec_text(c, g->text, sizeof g->text);
}

static void code_limit(struct codec *c, struct rate_limit *limit)
{
    codec_u64(c, &limit->bytes_per_s);
    codec_u64(c, &limit->iops);
}

/* A name and the boolean that follows it.  A client sets further bits of that byte, so a gateway keeps its earlier form. */
static void code_party(struct codec *c, struct gateway_name *g, bool *is_set)
{
    enum { IS_SET = 1, IS_CLIENT = 2, CAN_MOVE = 4 };
    uint8_t flags = *is_set ? IS_SET : 0;

    if (name_is_client(g))
        flags |= IS_CLIENT | (g->can_move ? CAN_MOVE : 0);
    code_gateway(c, g);
    codec_u8(c, &flags);
    if ((flags & IS_CLIENT) != 0)
        codec_u64(c, &g->connection);
    codec_require(c, flags <= IS_SET || (flags < 2 * CAN_MOVE && (flags & IS_CLIENT) != 0 && name_is_client(g)));
    if (c->reads) {
        *is_set = (flags & IS_SET) != 0;
        g->can_move = (flags & CAN_MOVE) != 0;
    }
}

static void code_attachment_fields(struct codec *c, struct attachment *a)
{
    uint32_t count = 0;

    codec_u64(c, &a->serial);
    code_party(c, &a->gateway, &a->is_released);
    code_party(c, &a->target, &a->is_admitted);
    codec_bool(c, &a->has_arrived);
    while (!c->reads && count < ATTACHMENT_FENCES_MAX && a->fences[count].gateway.text[0] != '\0')
        count++;
    codec_count(c, &count, ATTACHMENT_FENCES_MAX);
    for (struct attachment_fence *f = a->fences; c->rc == 0 && f < a->fences + count; f++) {
        code_gateway(c, &f->gateway);
        codec_require(c, f->gateway.text[0] != '\0');
        codec_u32(c, &f->disk_name_crc);
        codec_bool(c, &f->is_only_for_id);
        codec_bool(c, &f->ends_with_clients);
    }
}

/* It ends its entry, and is stored only if its serial is not 0. */
static void code_attachment(struct codec *c, struct attachment *a)
{
    if (c->reads ? c->in.n == 0 : a->serial == 0)
        return;
    code_attachment_fields(c, a);
    codec_require(c, a->serial != 0);
}

static void code_plans(struct codec *c, struct plan_summary *s)
{
    codec_u32(c, &s->count);
    codec_require(c, s->count != 0);
    codec_u32(c, &s->obstacle);
    codec_u64(c, &s->due_s);
    codec_u64(c, &s->from_s);
    codec_u64(c, &s->review_s);
    codec_bool(c, &s->drops_when_full);
    codec_text(c, s->first, sizeof s->first);
}

/* The names and the plans, which may be NULL, end their entry, and the last one that is stored is not empty.  The entries of a
 * cluster without S3, file systems, derived collections or plans thus keep their earlier form. */
static void code_last_names(struct codec *c, char *const *names, uint32_t count, struct plan_summary *plans)
{
    bool writes_plans = !c->reads && plans != NULL && plans->count != 0;
    uint32_t stored = 0;

    while (!c->reads && !writes_plans && count > 0 && names[count - 1][0] == '\0')
        count--;
    while (stored < count && c->rc == 0 && (!c->reads || c->in.n != 0))
        codec_text(c, names[stored++], JOURNAL_NAME_MAX);
    if (writes_plans || (c->reads && plans != NULL && c->in.n != 0))
        code_plans(c, plans);
    else
        codec_require(c, stored == 0 || names[stored - 1][0] != '\0');
}

static void code_limit_change(struct codec *c, struct journal_change *change)
{
    code_limit(c, &change->reg.limit);
    codec_bool(c, &change->keeps_rate);
    codec_bool(c, &change->keeps_iops);
}

void journal_change_code(struct codec *c, struct journal_change *change)
{
    struct journal_register *reg = &change->reg;
    uint8_t action = (uint8_t)change->action;

    codec_u8(c, &action);
    codec_require(c, action >= JOURNAL_ENABLE && action <= JOURNAL_LIMIT);
    change->action = action;
    code_register(c, &change->reg);
    codec_bool(c, &change->release);
    codec_bool(c, &change->drop_name);
    codec_text(c, change->log_collection, sizeof change->log_collection);
    codec_text(c, change->data_collection, sizeof change->data_collection);
    if (action == JOURNAL_TAKE || action == JOURNAL_ATTACH)
        code_attachment(c, &change->reg.attachment);
    else if (action == JOURNAL_LIMIT)
        code_limit_change(c, change);
    else
        code_last_names(c, (char *[]){change->s3_collection, change->fs_collection, reg->collection, reg->earlier_collections}, 4,
                        &reg->plans);
}

void fsm_journals_code_header(struct codec *c, struct fsm_journals *j)
{
    codec_text(c, j->log_collection, sizeof j->log_collection);
    codec_text(c, j->data_collection, sizeof j->data_collection);
    codec_bool(c, &j->stale);
    codec_bool(c, &j->rebuilding);
    codec_bool(c, &j->tentative);
    codec_bool(c, &j->searched);
    for (uint32_t i = 0; i < FSM_JOURNALS_REMOVED; i++)
        codec_u64(c, &j->removed[i]);
    code_last_names(c, (char *[]){j->s3_collection, j->fs_collection}, 2, NULL);
}

static bool has_more_than_attachment(const struct journal_register *r)
{
    return rate_limit_is_set(r->limit) || register_has_collections(r) || r->plans.count != 0;
}

/* The attachment, the limit, the collections and the plans end the entry, and the last one that is stored is not empty. */
void fsm_journal_code(struct codec *c, struct fsm_journal *journal)
{
    struct journal_register *r = &journal->reg;

    code_register(c, r);
    codec_bool(c, &journal->rebuilt);
    bool needs_limit = has_more_than_attachment(r);

    if (c->reads ? c->in.n == 0 : r->attachment.serial == 0 && !needs_limit)
        return;
    code_attachment_fields(c, &r->attachment);
    bool has_limit = c->reads ? c->in.n != 0 : needs_limit;

    if (has_limit)
        code_limit(c, &r->limit);
    code_last_names(c, (char *[]){r->collection, r->earlier_collections}, 2, &r->plans);
    codec_require(c, has_limit ? has_more_than_attachment(r) : r->attachment.serial != 0);
}

/* ---- lookups ---- */

uint32_t fsm_journals_position(const struct fsm_journals *j, uint64_t id)
{
    return lower_bound_u64(j->all, sizeof *j->all, j->count, id);
}

static struct fsm_journal *find(const struct fsm_journals *j, uint64_t id)
{
    uint32_t at = fsm_journals_position(j, id);

    return at < j->count && j->all[at].reg.id == id ? &j->all[at] : NULL;
}

const struct journal_register *fsm_journals_find(const struct fsm_journals *j, uint64_t id)
{
    const struct fsm_journal *journal = find(j, id);

    return journal != NULL ? &journal->reg : NULL;
}

const struct journal_register *fsm_journals_find_name(const struct fsm_journals *j, const char *name)
{
    for (uint32_t i = 0; i < j->count && name[0] != '\0'; i++)
        if (strcmp(j->all[i].reg.name, name) == 0)
            return &j->all[i].reg;
    return NULL;
}

/* ---- conditions ---- */

static bool was_removed(const struct fsm_journals *j, uint64_t id)
{
    for (uint32_t i = 0; i < FSM_JOURNALS_REMOVED; i++)
        if (j->removed[i] == id)
            return true;
    return false;
}

static bool same_root(const struct journal_register *a, const struct journal_register *b)
{
    return a->root.volume_id == b->root.volume_id && a->root.key == b->root.key && a->root.cookie == b->root.cookie;
}

static bool same_state(const struct journal_register *a, const struct journal_register *b)
{
    return a->epoch == b->epoch && a->holder == b->holder && a->version == b->version;
}

/* The condition of a TAKE and of an ATTACH. */
static bool follows(const struct journal_register *have, const struct journal_register *want)
{
    return have->epoch == want->epoch && (want->attachment.serial == 0 || want->attachment.serial == have->attachment.serial + 1);
}

static int check_create(const struct fsm_journals *j, const struct journal_register *want)
{
    if (!fsm_journals_enabled(j) || was_removed(j, want->id))
        return DFS_ESTALE;
    if (fsm_journals_find_name(j, want->name) != NULL)
        return DFS_EEXIST;
    return j->count < FSM_JOURNALS_MAX ? DFS_EAGAIN : DFS_ETOOBIG;
}

/* A register that this rebuild has not stored may be outdated, so its name does not count. */
static int check_put(const struct fsm_journals *j, const struct journal_register *want)
{
    const struct fsm_journal *have = find(j, want->id);

    if (!j->rebuilding)
        return DFS_ESTALE;
    for (uint32_t i = 0; i < j->count && want->name[0] != '\0'; i++)
        if (j->all[i].rebuilt && &j->all[i] != have && strcmp(j->all[i].reg.name, want->name) == 0)
            return DFS_EEXIST;
    if (have == NULL)
        return j->count < FSM_JOURNALS_MAX ? DFS_EAGAIN : DFS_ETOOBIG;
    if (have->rebuilt && same_state(&have->reg, want) && same_root(&have->reg, want) && strcmp(have->reg.name, want->name) == 0)
        return 0;
    return have->rebuilt && have->reg.epoch > want->epoch ? DFS_ESTALE : DFS_EAGAIN;
}

static int check_enable(const struct fsm_journals *j, const struct journal_change *change)
{
    bool names_s3 = j->s3_collection[0] == '\0' && change->s3_collection[0] != '\0';
    bool names_fs = j->fs_collection[0] == '\0' && change->fs_collection[0] != '\0';

    return !fsm_journals_enabled(j) || names_s3 || names_fs ? DFS_EAGAIN : 0;
}

/* The parts that stay are taken when the entry is applied, so that concurrent changes of different parts both last. */
static struct rate_limit changed_limit(struct rate_limit limit, const struct journal_change *change)
{
    if (!change->keeps_rate)
        limit.bytes_per_s = change->reg.limit.bytes_per_s;
    if (!change->keeps_iops)
        limit.iops = change->reg.limit.iops;
    return limit;
}

static int check_register(const struct fsm_journals *j, const struct journal_change *change)
{
    const struct journal_register *want = &change->reg, *have = fsm_journals_find(j, want->id);

    if (fsm_journals_need_rebuild(j))
        return DFS_ELOADING;
    switch (change->action) {
    case JOURNAL_CREATE:
        return have != NULL ? 0 : check_create(j, want);
    case JOURNAL_TAKE:
        if (have == NULL)
            return DFS_ENOTFOUND;
        if (have->epoch == want->epoch + 1 && have->holder == want->holder && have->lease_ms == want->lease_ms)
            return 0;
        return follows(have, want) ? DFS_EAGAIN : DFS_ESTALE;
    case JOURNAL_ATTACH:
        return have == NULL ? DFS_ENOTFOUND : want->attachment.serial != 0 && follows(have, want) ? DFS_EAGAIN : DFS_ESTALE;
    case JOURNAL_COMMIT:
    case JOURNAL_RENAME:
        if (have != NULL && have->version == want->version + 1 && same_root(have, want))
            return 0;
        if (have == NULL || have->holder == 0 || !same_state(have, want))
            return DFS_ESTALE;
        return change->action == JOURNAL_RENAME && fsm_journals_find_name(j, want->name) != NULL ? DFS_EEXIST : DFS_EAGAIN;
    case JOURNAL_LIMIT:
        if (have == NULL)
            return DFS_ENOTFOUND;
        return rate_limit_equals(have->limit, changed_limit(have->limit, change)) ? 0 : DFS_EAGAIN;
    case JOURNAL_REMOVE:
        if (have == NULL) /* remembering the id fences a JOURNAL_CREATE that is still to come */
            return !fsm_journals_enabled(j) || was_removed(j, want->id) ? 0 : DFS_EAGAIN;
        return same_state(have, want) ? DFS_EAGAIN : DFS_ESTALE;
    default:
        return check_enable(j, change);
    }
}

int fsm_journals_check(const struct fsm_journals *j, const struct journal_change *change)
{
    switch (change->action) {
    case JOURNAL_MARK_STALE:
        return DFS_EAGAIN;
    case JOURNAL_REBUILD_BEGIN:
        return j->rebuilding ? 0 : DFS_EAGAIN;
    case JOURNAL_REBUILD_PUT:
        return check_put(j, &change->reg);
    case JOURNAL_REBUILD_END:
        return j->rebuilding ? DFS_EAGAIN : j->stale ? DFS_ESTALE : 0;
    default:
        return check_register(j, change);
    }
}

/* ---- effects ---- */

int fsm_journals_restore(struct fsm_journals *j, const struct fsm_journal *journal)
{
    uint32_t at = fsm_journals_position(j, journal->reg.id);

    if (find(j, journal->reg.id) == NULL) {
        if (j->count == FSM_JOURNALS_MAX)
            return 0;
        if (!ARRAY_RESERVE(j->all, j->cap, j->count + 1))
            return DFS_ENOMEM;
        ARRAY_INSERT(j->all, j->count, at, *journal);
        return 0;
    }
    j->all[at] = *journal;
    return 0;
}

static void set_collections(struct fsm_journals *j, const struct journal_change *change)
{
    memcpy(j->log_collection, change->log_collection, sizeof j->log_collection);
    memcpy(j->data_collection, change->data_collection, sizeof j->data_collection);
}

static void set_content_collections(struct fsm_journals *j, const struct journal_change *change, bool replaces)
{
    if (change->s3_collection[0] != '\0' && (replaces || j->s3_collection[0] == '\0'))
        memcpy(j->s3_collection, change->s3_collection, sizeof j->s3_collection);
    if (change->fs_collection[0] != '\0' && (replaces || j->fs_collection[0] == '\0'))
        memcpy(j->fs_collection, change->fs_collection, sizeof j->fs_collection);
}

static int create(struct fsm_journals *j, const struct journal_register *want)
{
    struct fsm_journal journal = {.reg = {.id = want->id, .kind = want->kind, .root = want->root, .usage = want->usage}};

    memcpy(journal.reg.name, want->name, sizeof journal.reg.name);
    register_set_collections(&journal.reg, want->collection, want->earlier_collections);
    return fsm_journals_restore(j, &journal);
}

static void take(struct journal_register *r, const struct journal_register *want)
{
    r->epoch++;
    r->holder = want->holder;
    r->lease_ms = want->lease_ms;
    memcpy(r->address, want->address, sizeof r->address);
    if (want->attachment.serial != 0)
        r->attachment = want->attachment;
}

static void commit(struct journal_register *r, const struct journal_change *change)
{
    if (!same_root(r, &change->reg)) { /* in old logs, a gateway that could not read the root has committed it again */
        register_set_collections(r, change->reg.collection, change->reg.earlier_collections);
        r->plans = change->reg.plans;
    }
    r->version++;
    r->root = change->reg.root;
    r->usage = change->reg.usage;
    if (change->action == JOURNAL_RENAME)
        memcpy(r->name, change->reg.name, sizeof r->name);
    if (change->drop_name)
        r->name[0] = '\0';
    if (change->release) {
        r->holder = 0;
        r->address[0] = '\0';
    }
}

static void remove_register(struct fsm_journals *j, uint64_t id)
{
    uint32_t at = fsm_journals_position(j, id);

    if (find(j, id) != NULL)
        ARRAY_REMOVE(j->all, j->count, at);
    memmove(&j->removed[1], &j->removed[0], sizeof j->removed - sizeof j->removed[0]);
    j->removed[0] = id;
}

static void begin_rebuild(struct fsm_journals *j, const struct journal_change *change)
{
    j->rebuilding = true;
    for (uint32_t i = 0; i < j->count; i++)
        j->all[i].rebuilt = false;
    if (fsm_journals_enabled(j))
        return;
    set_collections(j, change);
    j->stale = j->tentative = true;
}

/* No root has the attachment or the limit, so the last known ones stay. */
static int put_rebuilt(struct fsm_journals *j, const struct journal_register *want)
{
    const struct journal_register *have = fsm_journals_find(j, want->id);
    struct fsm_journal journal = {.reg = *want, .rebuilt = true};

    journal.reg.attachment = have != NULL ? have->attachment : (struct attachment){0};
    journal.reg.limit = have != NULL ? have->limit : (struct rate_limit){0};
    return fsm_journals_restore(j, &journal);
}

static void end_rebuild(struct fsm_journals *j)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < j->count; i++)
        if (j->all[i].rebuilt)
            j->all[kept++] = j->all[i];
    j->count = kept;
    j->searched = j->tentative && kept == 0;
    if (j->searched)
        j->log_collection[0] = j->data_collection[0] = j->s3_collection[0] = j->fs_collection[0] = '\0';
    j->stale = j->rebuilding = j->tentative = false;
}

void fsm_journals_mark_stale(struct fsm_journals *j)
{
    j->stale = fsm_journals_enabled(j);
    j->rebuilding = j->searched = false;
}

int fsm_journals_apply(struct fsm_journals *j, const struct journal_change *change)
{
    uint32_t at = fsm_journals_position(j, change->reg.id);

    if (fsm_journals_check(j, change) != DFS_EAGAIN)
        return 0;
    switch (change->action) {
    case JOURNAL_ENABLE:
        if (!fsm_journals_enabled(j))
            set_collections(j, change);
        set_content_collections(j, change, false);
        break;
    case JOURNAL_CREATE:
        return create(j, &change->reg);
    case JOURNAL_TAKE:
        take(&j->all[at].reg, &change->reg);
        break;
    case JOURNAL_ATTACH:
        j->all[at].reg.attachment = change->reg.attachment;
        break;
    case JOURNAL_COMMIT:
    case JOURNAL_RENAME:
        commit(&j->all[at].reg, change);
        break;
    case JOURNAL_LIMIT:
        j->all[at].reg.limit = changed_limit(j->all[at].reg.limit, change);
        break;
    case JOURNAL_REMOVE:
        remove_register(j, change->reg.id);
        break;
    case JOURNAL_MARK_STALE:
        fsm_journals_mark_stale(j);
        break;
    case JOURNAL_REBUILD_BEGIN:
        begin_rebuild(j, change);
        break;
    case JOURNAL_REBUILD_PUT:
        set_content_collections(j, change, true);
        return put_rebuilt(j, &change->reg);
    case JOURNAL_REBUILD_END:
        end_rebuild(j);
        break;
    }
    return 0;
}

void fsm_journals_restore_header(struct fsm_journals *j, const struct fsm_journals *header)
{
    fsm_journals_release(j);
    *j = *header;
    j->all = NULL;
    j->count = j->cap = 0;
}

void fsm_journals_release(struct fsm_journals *j)
{
    free(j->all);
    *j = (struct fsm_journals){0};
}
