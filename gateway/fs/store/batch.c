/* Validates a batch as a whole, and applies as many of its calls as one transaction can take. */
#include "gateway/fs/store/batch.h"

#include "gateway/fs/store/buffered_calls.h"
#include "gateway/fs/store/buffering.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/names.h"
#include "gateway/service/outcome.h"
#include "net/sys/clock.h"

#define FULL_STORE_CALLS_MAX 32u /* there, a record has little room for their inodes and their response */
/* After its recall, a period may still store this much where others get no room.  A repeated transaction may count twice. */
#define OVERDRAFT_CALLS_MAX  (2 * FS_BACKLOG_CHANGES_MAX)
#define OVERDRAFT_BYTES_MAX  (UINT64_C(2) * FS_BACKLOG_BYTES_MAX)

/* ---- validation ---- */

static bool is_well_formed(const Fs__Call *call)
{
    if (!message_is_understood(&call->base) || call->time_ns >= NS_PER_S)
        return false;
    switch (call->op_case) {
    case FS__CALL__OP_CREATE:
        return call->create->id != 0;
    case FS__CALL__OP_COMMIT:
        return call->expected != NULL && call->expected->inode == call->commit->inode;
    case FS__CALL__OP_UNLINK:
        return call->expected != NULL;
    case FS__CALL__OP_RENAME:
        return call->expected != NULL && !call->rename->exchanges && call->rename->whiteout == NULL;
    default:
        return false;
    }
}

/* EINVAL. */
static int decode_call(struct fs_txn *t, ProtobufCBinaryData packed, Fs__Call **out)
{
    Fs__Call *call = arena_unpack(&t->arena, &fs__call__descriptor, fs_bytes(packed));

    if (call == NULL)
        return t->arena.failed ? DFS_ENOMEM : EINVAL;
    if (!is_well_formed(call))
        return EINVAL;
    call->file_system = t->call->file_system;
    call->client = t->call->client;
    call->period = t->call->period;
    call->uses_leases = t->call->uses_leases;
    call->uses_directory_leases = t->call->uses_directory_leases;
    *out = call;
    return 0;
}

/* EINVAL. */
static int decode(struct fs_txn *t, const Fs__Batch *batch)
{
    uint64_t bytes = 0;
    int rc = 0;

    for (size_t i = 0; i < batch->n_calls; i++)
        bytes += batch->calls[i].len;
    if (batch->n_calls > FS_BATCH_CALLS_MAX || bytes > FS_BATCH_BYTES_MAX)
        return EINVAL;
    t->batch.calls = arena_array(&t->arena, batch->n_calls, sizeof(Fs__Call *));
    if (t->batch.calls == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < batch->n_calls && rc == 0; i++)
        rc = decode_call(t, batch->calls[i], &t->batch.calls[i]);
    return rc;
}

/* ---- running ---- */

/* Of the first calls, packed, and of their needles. */
static uint64_t bytes_of_calls(const struct fs_txn *t, size_t count)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < count; i++) {
        const Fs__Call *call = t->batch.calls[i];

        bytes += t->call->batch->calls[i].len;
        for (size_t j = 0; call->op_case == FS__CALL__OP_COMMIT && j < call->commit->n_needles; j++)
            bytes += call->commit->needles[j]->size;
    }
    return bytes;
}

/* Whether the holder has promised to accept the calls. */
static bool is_backlog(const struct fs_txn *t)
{
    const struct fs_period *p = fs_period_find(&t->holder->periods, t->client);

    if (p == NULL || p->number != t->call->period || p->overdraft_calls >= OVERDRAFT_CALLS_MAX)
        return false;
    return p->overdraft_bytes + bytes_of_calls(t, t->call->batch->n_calls) <= OVERDRAFT_BYTES_MAX;
}

/* t->call is one of the batch. */
static int apply(struct fs_txn *t)
{
    int rc = t->key != NULL ? fs_key_check_call(t) : 0;

    if (rc == 0 && t->call->op_case == FS__CALL__OP_CREATE)
        rc = fs_buffering_take_id(t, t->call->create->id);
    if (rc != 0)
        return rc;
    return fs_apply_buffered_call(t);
}

/* Asks for the blocks that the further calls will need, so that each does not cost an attempt of its own. */
static void fetch_ahead(struct fs_txn *t, Fs__Call *const *calls, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Fs__Call *call = calls[i];
        struct row_key k;
        struct bytes value;
        struct fs_node *n;

        if (call->expected != NULL)
            (void)map_get(t->rows.map, row_of_number(&k, FS_ROW_INODE, call->expected->inode), &value);
        if (call->op_case == FS__CALL__OP_CREATE)
            (void)fs_name_find(t, call->create->directory, fs_bytes(call->create->name), &n);
        if (call->op_case == FS__CALL__OP_UNLINK)
            (void)fs_name_find(t, call->unlink->directory, fs_bytes(call->unlink->name), &n);
    }
}

static size_t calls_to_try(const struct fs_txn *t)
{
    size_t count = t->call->batch->n_calls;

    if (t->batch.limit != 0)
        count = min_u64(count, t->batch.limit);
    return map_is_full(t->rows.map) ? min_u64(count, FULL_STORE_CALLS_MAX) : count;
}

static int apply_all(struct fs_txn *t)
{
    const Fs__Call *whole = t->call;
    size_t count = calls_to_try(t);
    int rc = 0;

    while (t->result.applied < count && (t->result.applied == 0 || fs_txn_has_room(t))) {
        t->call = t->batch.calls[t->result.applied];
        rc = fs_txn_defer(t, apply(t));
        if (rc != 0 || t->has_missed)
            break;
        t->result.applied++;
    }
    t->call = whole;
    t->batch.has_stopped = rc != 0;
    if (t->has_missed)
        fetch_ahead(t, t->batch.calls + t->result.applied, count - t->result.applied);
    return rc;
}

int fs_serve_batch(struct fs_txn *t)
{
    if (t->client == 0 || t->call->period == 0)
        return EINVAL;
    int rc = decode(t, t->call->batch);

    if (rc != 0)
        return rc;
    t->is_backlog = is_backlog(t);
    t->subvolume = t->client_subvolume;
    rc = apply_all(t);
    t->result.cleaning = FS__CLEANING__NOT_DUE;
    t->client_row->conflicts += t->result.n_conflicts;
    t->has_changed_client |= t->result.n_conflicts != 0;
    if (t->batch.has_exposure)
        t->client_row->exposed_period = t->call->period;
    return rc;
}

/* Quotas are checked only at the end of a transaction, so a bisection finds calls that fit. */
uint32_t fs_batch_next_limit(const struct fs_txn *t, int rc)
{
    if (t->batch.calls == NULL || !outcome_is_rejection(rc) || rc == EINVAL)
        return 0;
    if (t->batch.has_stopped)
        return t->result.applied;
    return rc == FS_LEASED ? 0 : t->result.applied / 2;
}

void fs_batch_note_success(const struct fs_txn *t)
{
    struct fs_period *p = fs_period_find(&t->holder->periods, t->client);

    t->holder->store->buffered_changes += t->result.applied;
    t->holder->store->conflicts += t->result.n_conflicts;
    if (p == NULL || p->state == FS_PERIOD_OPEN)
        return;
    p->overdraft_calls += t->result.applied;
    p->overdraft_bytes += bytes_of_calls(t, t->result.applied);
}
