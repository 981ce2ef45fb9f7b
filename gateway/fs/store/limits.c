/* Every permit and every call reads the limit from its row, so a new holder needs no other step.
 *
 * The needles of a mount without a key pass no gateway.  Its commits show what it has written, and its polls what it has read. */
#include "gateway/fs/store/limits.h"

#include "gateway/client_load.h"
#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/base/reservations.h"
#include "gateway/fs/store/store.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/map/peer/senders.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define REPORTED_MAX (UINT64_C(1) << 40) /* of a count in a Poll, so that no sum overflows */

static const char *tenant_of(const struct fs_txn *t, const Fs__Subvolume *row, char out[TENANT_NAME_MAX])
{
    return fs_tenant_name(t->system->entry->name, row != NULL ? bytes_str(row->name) : BYTES_NONE, out);
}

static struct rate_limit limit_in(const Fs__Subvolume *row)
{
    return (struct rate_limit){.bytes_per_s = row->rate_bytes, .iops = row->iops};
}

void fs_limit_apply(const struct fs_txn *t, const Fs__Subvolume *row)
{
    struct reservations *reservations = t->holder->store->reservations;
    char tenant[TENANT_NAME_MAX];

    if (reservations != NULL)
        reservations_set_limit(reservations, tenant_of(t, row, tenant), limit_in(row), clock_mono_ms());
}

int fs_limit_add_to_permit(struct fs_txn *t, Fs__Key *permit)
{
    struct fs_subvolume *s;

    if (permit->subvolume == 0)
        return 0;
    int rc = fs_subvolume_load(t, permit->subvolume, &s);

    if (rc != 0)
        return rc == ENOENT ? DFS_ECORRUPT : rc;
    fs_limit_apply(t, s->row);
    permit->rate_bytes = s->row->rate_bytes;
    permit->iops = s->row->iops;
    return 0;
}

/* ---- calls ---- */

/* A client whose subvolume has a damaged row can still unregister. */
int fs_limit_enter(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_meter *meter = &t->meter;
    Fs__Subvolume *row = NULL;
    int rc = subvolume != 0 ? fs_subvolume_read(t, subvolume, &row) : 0;

    if (rc == ENOENT || rc == DFS_ECORRUPT)
        return 0;
    if (rc != 0)
        return rc;
    tenant_of(t, row, meter->tenant);
    struct reservations *reservations = t->holder->store->reservations;
    bool is_held = t->key != NULL && (t->key->subvolume != 0 || t->call->obeys_limit);

    if (row == NULL || !is_held || reservations == NULL)
        return 0;
    meter->limit = limit_in(row);
    reservations_set_limit(reservations, meter->tenant, meter->limit, clock_mono_ms());
    return 0;
}

struct rate_limit fs_limit_of(const struct fs_txn *t)
{
    return t->meter.limit;
}

bool fs_limit_is_reached(const struct fs_txn *t)
{
    const struct fs_meter *meter = &t->meter;

    if (!rate_limit_is_set(meter->limit))
        return false;
    return reservations_describe(t->holder->store->reservations, meter->tenant, meter->limit, clock_mono_ms()).backlog_ms != 0;
}

static struct limited_transfer transfer_of(const struct fs_meter *meter)
{
    const struct tenant_counts *c = &meter->counts;

    return (struct limited_transfer){.tenant = meter->tenant,
                                     .id = meter->reservation,
                                     .bytes = c->read_bytes + c->written_bytes,
                                     .operations = c->reads + c->writes};
}

/* A command knows no other way to wait than DFS_ESTALE. */
static int admit(struct fs_txn *t, uint64_t inode, const struct tenant_counts *counts)
{
    struct fs_meter *meter = &t->meter;
    bool is_first = transfer_of(meter).operations == 0;

    tenant_counts_add(&meter->counts, counts);
    if (!is_first || t->is_backlog || !rate_limit_is_set(meter->limit))
        return 0;
    meter->reservation = rand_mix64(t->client + counts->writes) ^ inode;
    struct limited_transfer transfer = transfer_of(meter);
    uint32_t wait_ms = reservations_ask(t->holder->store->reservations, &transfer, clock_mono_ms());

    if (wait_ms == 0)
        return 0;
    meter->waits = true;
    t->result.wait_ms = wait_ms;
    return t->call->uses_leases ? FS_LIMITED : DFS_ESTALE;
}

int fs_limit_admit_read(struct fs_txn *t, uint64_t inode, const Fs__Layout *layout)
{
    struct tenant_counts counts = {.reads = 1, .read_bytes = fs_inline_bytes(layout->extents, layout->n_extents)};

    if (t->key == NULL || counts.read_bytes == 0)
        return 0;
    return admit(t, inode, &counts);
}

int fs_limit_admit_write(struct fs_txn *t, uint64_t inode, Fs__Extent *const *extents, size_t count)
{
    struct tenant_counts counts = {.written_bytes = fs_inline_bytes(extents, count)};
    uint32_t needles = 0;

    counts.writes = counts.written_bytes != 0;
    for (size_t i = 0; i < count && t->key == NULL; i++) {
        if (extents[i]->needle != 0)
            counts.written_bytes += extents[i]->length;
        needles = (uint32_t)max_u64(needles, extents[i]->needle);
    }
    counts.writes += needles;
    if (counts.writes == 0)
        return 0;
    return admit(t, inode, &counts);
}

/* The call has no client, so its tenant is that of a mount with the same key and root. */
int fs_limit_admit_undo(struct fs_txn *t, const struct fs_node *directory)
{
    const Fs__Undo *undo = t->call->user_undo;
    bool is_in_subvolume = fs_confinement(t) != 0 || undo->viewpoint->mount_root != FS_ROOT_ID;
    int rc = fs_limit_enter(t, is_in_subvolume ? directory->inode->subvolume : 0);

    if (rc != 0)
        return rc;
    return admit(t, directory->id, &(struct tenant_counts){.reads = undo->is_dry, .writes = !undo->is_dry});
}

/* Every mount makes these calls, however idle it is. */
static bool is_upkeep(const Fs__Call *call)
{
    Fs__Call__OpCase op = call->op_case;

    return op == FS__CALL__OP_POLL || op == FS__CALL__OP_WATCH_LEASES || op == FS__CALL__OP_RETURN_LEASE;
}

static void count_reported_reads(struct fs_meter *meter, const Fs__Poll *poll)
{
    meter->counts.read_bytes = min_u64(poll->read_bytes, REPORTED_MAX);
    meter->counts.reads = min_u64(poll->reads, REPORTED_MAX);
}

static void count_call(struct fs_txn *t, uint64_t now_ms)
{
    const struct fs_store *store = t->holder->store;
    struct fs_meter *meter = &t->meter;

    if (t->result.error != 0)
        meter->counts = (struct tenant_counts){0};
    else if (t->key == NULL && t->call->op_case == FS__CALL__OP_POLL)
        count_reported_reads(meter, t->call->poll);
    struct limited_transfer transfer = transfer_of(meter);

    if (transfer.operations != 0 && rate_limit_is_set(meter->limit))
        meter->counts.wait_us = 1000 * reservations_charge(store->reservations, &transfer, now_ms);
    meter->counts.limited_us = meter->counts.wait_us;
    meter->counts.calls = !is_upkeep(t->call) && !meter->waits;
    if (store->load == NULL || transfer.operations + meter->counts.calls == 0)
        return;
    struct requester who = {.tenant = meter->tenant, .address = partitions_sender(store->partitions)};

    client_load_add(store->load, who, &meter->counts, now_ms);
}

int fs_limit_settle(struct fs_txn *t)
{
    const struct fs_meter *meter = &t->meter;

    if (meter->tenant[0] == '\0')
        return 0;
    uint64_t now_ms = clock_mono_ms();

    count_call(t, now_ms);
    if (!rate_limit_is_set(meter->limit))
        return 0;
    t->result.limit = FS_NEW(t, limit);
    if (t->result.limit == NULL)
        return DFS_ENOMEM;
    *t->result.limit = reservations_describe(t->holder->store->reservations, meter->tenant, meter->limit, now_ms);
    return 0;
}
