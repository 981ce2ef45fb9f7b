/* Registers clients, notes when they are heard, and removes them. */
#include "gateway/fs/store/clients.h"

#include <stdio.h>

#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/cluster/release.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define HOST_MAX        255u
#define UNCHECKED_LOCKS 16u /* of a client; so most calls need not look at the other clients */

#define REJECTION_LOG_MS 60000u

#define OVERDUE_MS (FS_CLIENTS_PERIOD_MS + 1000u) /* after the last run of the holder's job, the next has been waiting */
#define STALL_MS   (3 * FS_CLIENTS_PERIOD_MS)

struct fs_heard {
    uint64_t client, time_ms;
    uint64_t census;        /* the last for which it has reported */
    bool has_no_open_files; /* as its last call has said */
    uint64_t subvolume;     /* as in its row */
    uint64_t key;           /* likewise */
    uint64_t locks;         /* the ranges that it has got from this holder */
    uint32_t relays;        /* these two as its last Poll has said */
    uint32_t reachable_relays;
    uint64_t dropped_changes; /* the most that one of them has said */
};

/* ---- hearing ---- */

void fs_hearing_init(struct fs_hearing *h)
{
    *h = (struct fs_hearing){.since_ms = clock_mono_ms(), .awake_ms = clock_mono_ms()};
}

void fs_hearing_release(struct fs_hearing *h)
{
    free(h->clients);
    readers_release(&h->open_inodes);
    *h = (struct fs_hearing){0};
}

static void hear(struct fs_hearing *h, uint64_t client)
{
    uint32_t i = lower_bound_u64(h->clients, sizeof *h->clients, h->count, client);

    if (i == h->count || h->clients[i].client != client) {
        if (!ARRAY_RESERVE(h->clients, h->cap, h->count + 1)) {
            h->since_ms = clock_mono_ms();
            return;
        }
        ARRAY_INSERT(h->clients, h->count, i, (struct fs_heard){.client = client});
    }
    h->clients[i].time_ms = clock_mono_ms();
    h->clients[i].has_no_open_files = false;
}

/* NULL: this holder has not heard it. */
static struct fs_heard *find_heard(const struct fs_hearing *h, uint64_t client)
{
    uint32_t i = lower_bound_u64(h->clients, sizeof *h->clients, h->count, client);

    return i < h->count && h->clients[i].client == client ? &h->clients[i] : NULL;
}

bool fs_hearing_find_subvolume(const struct fs_hearing *h, uint64_t client, uint64_t key, uint64_t *out)
{
    const struct fs_heard *heard = find_heard(h, client);

    if (heard == NULL || heard->key != key)
        return false;
    *out = heard->subvolume;
    return true;
}

/* While the holder's own job cannot run, mounts wait for responses and send nothing.  That time is not their silence, and after a
 * long stall their silence begins again.  Returns the time up to which it counts. */
static uint64_t forgive_stall(struct fs_hearing *h, uint64_t now_ms)
{
    if (now_ms - h->awake_ms > STALL_MS)
        h->since_ms = now_ms;
    return min_u64(now_ms, h->awake_ms + OVERDUE_MS);
}

static uint64_t silent_ms(struct fs_hearing *h, uint64_t client)
{
    const struct fs_heard *heard = find_heard(h, client);
    uint64_t end_ms = forgive_stall(h, clock_mono_ms());

    return end_ms - min_u64(end_ms, max_u64(h->since_ms, heard != NULL ? heard->time_ms : 0));
}

/* A client without an entry has been silent at least as long as one that is dropped here. */
static void wake_up(struct fs_hearing *h)
{
    uint64_t now_ms = clock_mono_ms();
    uint64_t stalled_ms = now_ms - forgive_stall(h, now_ms);
    uint32_t kept = 0;

    h->awake_ms = now_ms;
    h->since_ms = min_u64(h->since_ms + stalled_ms, now_ms);
    for (uint32_t i = 0; i < h->count; i++) {
        h->clients[i].time_ms = min_u64(h->clients[i].time_ms + stalled_ms, now_ms);
        if (now_ms - h->clients[i].time_ms < FS_CLIENT_EXPIRY_MS)
            h->clients[kept++] = h->clients[i];
    }
    h->count = kept;
}

bool fs_client_is_silent(struct fs_txn *t, uint64_t id)
{
    return silent_ms(&t->holder->hearing, id) >= FS_CLIENT_SILENT_MS;
}

/* ---- rows ---- */

int fs_client_load(struct fs_txn *t, Fs__Client **out)
{
    struct row_key k;
    int rc = txn_get(&t->rows, row_of_number(&k, FS_ROW_CLIENT, t->call->client), &fs__client__descriptor, out);

    if (rc != 0)
        return rc;
    if (*out == NULL)
        return FS_CLIENT_EXPIRED;
    return t->key != NULL && (*out)->key != t->key->id ? EPERM : 0;
}

int fs_client_enter(struct fs_txn *t, Fs__Client **out)
{
    int rc = fs_client_load(t, out);

    if (rc != 0)
        return rc;
    hear(&t->holder->hearing, t->call->client);
    struct fs_heard *heard = find_heard(&t->holder->hearing, t->call->client);

    if (heard != NULL) {
        heard->subvolume = (*out)->subvolume;
        heard->key = (*out)->key;
    }
    t->client = t->call->client;
    t->client_subvolume = (*out)->subvolume;
    t->client_row = *out;
    return fs_period_enter(t);
}

int fs_client_save(struct fs_txn *t, uint64_t id, const Fs__Client *client)
{
    struct row_key k;

    return txn_put(&t->rows, row_of_number(&k, FS_ROW_CLIENT, id), &client->base);
}

int fs_client_mark_writable(struct fs_txn *t, Fs__Client *client)
{
    client->is_read_only = false;
    return fs_client_save(t, t->client, client);
}

int fs_client_find(struct fs_txn *t, uint64_t id)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_CLIENT, id), &value);

    return rc == DFS_ENOTFOUND ? FS_CLIENT_EXPIRED : rc;
}

/* A client whose row is damaged can still be evicted. */
static int leave_subvolume(struct fs_txn *t, uint64_t id)
{
    struct fs_client_rights rights;
    struct fs_subvolume *s;
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_CLIENT, id), &value);

    if (rc != 0)
        return rc;
    rc = fs_client_decode_rights(value, &rights);
    if (rc != 0 || rights.subvolume == 0)
        return rc == DFS_ECORRUPT ? 0 : rc;
    rc = fs_subvolume_follow(t, rights.subvolume, &s);
    if (rc == 0)
        s->counters->clients--;
    return rc;
}

int fs_client_remove(struct fs_txn *t, uint64_t id)
{
    struct row_key k;
    int rc = fs_both(fs_txn_load_counters(t), leave_subvolume(t, id));

    if (rc != 0)
        return rc;
    t->counters->clients--;
    fs_directory_leases_revoke_client(t, id);
    fs_period_note_end(&t->holder->periods, id);
    fs_unnamed_expire(&t->holder->unnamed, id, 0);
    map_delete(t->rows.map, row_of_number(&k, FS_ROW_CLIENT, id));
    return fs_txn_queue(t, 0, FS_MESSAGE(Garbage, garbage, .kind = FS__GARBAGE__KIND__LOCKS, .client = id), NULL);
}

/* Visits those with an id above `after`, until visit() returns DFS_ENOTFOUND.  There are at most FS_SYSTEM_CLIENTS_MAX. */
static int visit_clients(struct fs_txn *t, uint64_t after,
                         int (*visit)(struct fs_txn *t, uint64_t id, struct bytes value, void *arg), void *arg)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_CLIENT), &cursor);

    row_of_number(&k, FS_ROW_CLIENT, after);
    if (rc == 0)
        rc = map_seek(cursor, row_add_byte(&k, 0));
    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        if (key.n != ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        rc = visit(t, be64_get(key.p + 1), value, arg);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int count_mount(struct fs_txn *t, uint64_t id, struct bytes, void *mounts)
{
    *(uint32_t *)mounts += !fs_client_is_silent(t, id);
    return 0;
}

int fs_clients_count_mounts(struct fs_txn *t, uint32_t *out)
{
    *out = 0;
    return visit_clients(t, 0, count_mount, out);
}

/* Each removal may also write the counters of a subvolume.  This many fit in a transaction, and no subvolume has more. */
static bool may_remove_more(const struct fs_txn *t)
{
    return t->stored_counters.clients - t->counters->clients < FS_CLIENTS_MAX;
}

struct removal {
    struct fs_client_rights rights;
    bool is_forced;
};

static int remove_if_matching(struct fs_txn *t, uint64_t id, struct bytes value, void *arg)
{
    const struct removal *r = arg;
    struct fs_client_rights own;
    int rc = fs_client_decode_rights(value, &own);

    if (rc != 0)
        return rc;
    bool matches = r->rights.key != 0 ? own.key == r->rights.key : own.subvolume == r->rights.subvolume;
    if (!matches)
        return 0;
    if (!r->is_forced && !fs_client_is_silent(t, id))
        return EBUSY;
    if (!may_remove_more(t))
        return DFS_ENOTFOUND;
    return fs_client_remove(t, id);
}

int fs_clients_remove(struct fs_txn *t, struct fs_client_rights rights, bool is_forced)
{
    return visit_clients(t, 0, remove_if_matching, &(struct removal){.rights = rights, .is_forced = is_forced});
}

/* A gateway names no release in its own calls.  It makes none of them to the list of file systems, with which every command begins,
 * or to a snapshot with a key.  A mount names none either when it browses a snapshot for a user. */
static bool may_be_from_gateway(const struct fs_txn *t)
{
    return t->call->release[0] == '\0' &&
           (t->holder->is_snapshot ? t->key == NULL || t->call->op_case == FS__CALL__OP_BROWSE : t->holder->index != 0);
}

/* A registered mount is never rejected, because it may have buffered writes.  A program of release 0.8.0 or earlier cannot print
 * the reason, so the gateway logs it. */
int fs_client_check_release(struct fs_txn *t)
{
    static struct log_gate gate;
    const Fs__Call *call = t->call;
    bool registers = call->op_case == FS__CALL__OP_REGISTER_CLIENT;
    uint64_t suppressed;

    if ((!registers && (call->client != 0 || may_be_from_gateway(t))) || !release_is_too_old(call->release))
        return 0;
    if (log_every(&gate, REJECTION_LOG_MS, &suppressed))
        log_warning("rejected a mount or a command: " RELEASE_REJECTION);
    t->result.reason = (char *)RELEASE_REJECTION;
    return EPROTONOSUPPORT;
}

/* Notes in the row that the client's period has lapsed, so that no later holder waits for it again. */
static int store_lapse(struct fs_txn *t, uint64_t client, struct bytes value)
{
    struct fs_period *p = fs_period_find(&t->holder->periods, client);
    Fs__Client *row;

    if (p == NULL || fs_period_is_in_force(&t->holder->periods, p) || !fs_txn_has_room(t))
        return 0;
    int rc = txn_decode(&t->rows, value, &fs__client__descriptor, &row);

    if (rc != 0 || row->has_lapsed || row->period != p->number)
        return rc == DFS_ECORRUPT ? 0 : rc;
    row->has_lapsed = true;
    return fs_client_save(t, client, row);
}

static int expire_or_count(struct fs_txn *t, uint64_t id, struct bytes value, void *arg)
{
    struct fs_report *report = arg;

    if (silent_ms(&t->holder->hearing, id) >= FS_CLIENT_EXPIRY_MS && may_remove_more(t) && fs_txn_has_room(t))
        return fs_client_remove(t, id);
    int rc = store_lapse(t, id, value);

    if (rc != 0)
        return rc;
    return count_mount(t, id, value, &report->mounts);
}

/* It reads the counters, as a Poll does, so it waits for the journal whenever the mounts do. */
int fs_clients_sweep(struct fs_txn *t, struct sweep_step *step)
{
    struct fs_report *report = step->sums;
    int rc = fs_txn_load_counters(t);

    wake_up(&t->holder->hearing);
    fs_unnamed_expire(&t->holder->unnamed, 0, clock_mono_ms() - min_u64(clock_mono_ms(), FS_UNNAMED_EXPIRY_MS));
    fs_leases_trim(&t->holder->leases, clock_mono_ms());
    fs_sharing_trim(&t->holder->sharing, clock_mono_ms());
    fs_directory_leases_trim(t->holder);
    report->is_counted = true;
    if (rc != 0 || t->system == NULL || t->system->state == FS__STATE__SWEPT)
        return rc;
    snprintf(report->name, sizeof report->name, "%s", t->system->entry->name);
    snprintf(report->collection, sizeof report->collection, "%s", fs_current_collection(t->system, NULL));
    report->is_removed = t->system->state != FS__STATE__ACTIVE;
    report->bytes = t->counters->bytes;
    report->files = t->counters->files;
    report->quota_bytes = t->system->quota_bytes;
    report->quota_files = t->system->quota_files;
    report->trash_bytes = t->counters->trash_bytes;
    report->trash_files = t->counters->trash_files;
    report->subvolumes = t->counters->subvolumes;
    report->full_subvolumes = t->counters->full_subvolumes;
    if (!fs_txn_has_system(t) || t->counters->clients == 0)
        return 0;
    step->wait_ms = FS_CLIENTS_PERIOD_MS;
    return visit_clients(t, 0, expire_or_count, report);
}

/* ---- the number of locks ---- */

static uint64_t sum_locks(const struct fs_hearing *h, uint64_t subvolume)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < h->count; i++)
        if (h->clients[i].subvolume == subvolume)
            sum += h->clients[i].locks;
    return sum;
}

/* A client that was evicted is still remembered for a while. */
static int forget_evicted_locks(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_hearing *h = &t->holder->hearing;

    for (struct fs_heard *heard = h->clients; heard < h->clients + h->count; heard++) {
        if (heard->subvolume != subvolume || heard->locks == 0)
            continue;
        int rc = fs_client_find(t, heard->client);

        if (rc == FS_CLIENT_EXPIRED)
            heard->locks = 0;
        else if (rc != 0)
            return rc;
    }
    return 0;
}

/* ENOLCK. */
static int check_room_for_locks(struct fs_txn *t, uint64_t subvolume, uint64_t added)
{
    const struct fs_hearing *h = &t->holder->hearing;
    uint64_t quota_bytes;
    int rc = fs_subvolume_quota_bytes(t, subvolume, &quota_bytes);

    if (rc != 0 || quota_bytes == 0)
        return rc;
    uint64_t limit = FS_LOCKS_BASE + quota_bytes / FS_QUOTA_PER_LOCK;

    if (sum_locks(h, subvolume) + added <= limit)
        return 0;
    rc = forget_evicted_locks(t, subvolume);
    if (rc != 0)
        return rc;
    return sum_locks(h, subvolume) + added <= limit ? 0 : ENOLCK;
}

int fs_client_count_locks(struct fs_txn *t, int64_t added)
{
    struct fs_heard *heard = find_heard(&t->holder->hearing, t->client);
    int rc = 0;

    if (heard == NULL)
        return 0;
    if (added <= 0) {
        heard->locks -= min_u64(heard->locks, (uint64_t)-added);
        return 0;
    }
    if (heard->locks >= UNCHECKED_LOCKS)
        rc = check_room_for_locks(t, heard->subvolume, (uint64_t)added);
    if (rc == 0)
        heard->locks += (uint64_t)added;
    return rc;
}

/* ---- the census ---- */

void fs_census_begin(struct fs_txn *t)
{
    struct fs_hearing *h = &t->holder->hearing;

    h->census = rand_u64() | 1;
    h->census_ms = clock_mono_ms();
    readers_release(&h->open_inodes);
    for (uint32_t i = 0; i < t->holder->tenants.count; i++)
        readers_release(&t->holder->tenants.v[i].census);
}

static int judge_client(struct fs_txn *t, uint64_t id, struct bytes, void *arg)
{
    struct fs_hearing *h = &t->holder->hearing;
    const struct fs_heard *heard = find_heard(h, id);
    enum fs_census_state *state = arg;

    if (*state != FS_CENSUS_RUNNING && (heard == NULL || (heard->census != h->census && !heard->has_no_open_files)))
        *state = max_u64(silent_ms(h, id), clock_mono_ms() - h->census_ms) < FS_CENSUS_MS ? FS_CENSUS_RUNNING : FS_CENSUS_PARTIAL;
    return 0;
}

int fs_census_judge(struct fs_txn *t, enum fs_census_state *out)
{
    *out = FS_CENSUS_COMPLETE;
    return visit_clients(t, 0, judge_client, out);
}

/* The reports of a confined key count only for the inodes of its subvolume, so a Poll need not read them.  NULL: there are none. */
static const struct fs_tenant *reporter_of(const struct fs_txn *t, const struct fs_node *n)
{
    if (n->inode->subvolume == 0)
        return NULL;
    return fs_tenant_find(&t->holder->tenants, n->inode->subvolume);
}

bool fs_was_reported_open(const struct fs_txn *t, const struct fs_node *n)
{
    const struct fs_tenant *tenant = reporter_of(t, n);

    return sweep_is_read(t->holder->sweep, n->id) || (tenant != NULL && readers_have(&tenant->reported, n->id, clock_mono_ms()));
}

bool fs_census_may_be_open(const struct fs_txn *t, enum fs_census_state state, const struct fs_node *n)
{
    const struct fs_tenant *tenant = reporter_of(t, n);

    if (readers_have(&t->holder->hearing.open_inodes, n->id, 0) || (tenant != NULL && readers_have(&tenant->census, n->id, 0)))
        return true;
    return state != FS_CENSUS_COMPLETE && fs_was_reported_open(t, n);
}

static int take_report(struct fs_txn *t, const Fs__Poll *poll)
{
    struct fs_hearing *h = &t->holder->hearing;
    struct fs_heard *heard = find_heard(h, t->client);
    bool is_for_census = heard != NULL && h->census != 0 && poll->census == h->census;
    struct fs_tenant *tenant = NULL;
    uint64_t now_ms = clock_mono_ms();

    if (fs_confinement(t) != 0 && poll->n_open_inodes != 0) {
        tenant = fs_tenant_use(&t->holder->tenants, fs_confinement(t));
        if (tenant == NULL)
            return DFS_ENOMEM;
    }
    for (size_t i = 0; i < poll->n_open_inodes; i++) {
        if (tenant != NULL)
            readers_add(&tenant->reported, poll->open_inodes[i], now_ms, now_ms + clock_interval_ms(SWEEP_SILENCE_MS));
        else
            sweep_note_read(t->holder->sweep, poll->open_inodes[i]);
        if (is_for_census)
            readers_add(tenant != NULL ? &tenant->census : &h->open_inodes, poll->open_inodes[i], 0, UINT64_MAX);
    }
    if (heard != NULL) {
        heard->has_no_open_files = poll->has_no_open_files;
        heard->dropped_changes = max_u64(heard->dropped_changes, poll->dropped_changes);
        heard->relays = poll->relays;
        heard->reachable_relays = poll->reachable_relays;
    }
    if (is_for_census)
        heard->census = h->census;
    return 0;
}

/* ---- open files without a name ---- */

static int count_unnamed(struct fs_txn *t, uint64_t id)
{
    struct fs_node *n;
    int rc = fs_node_load(t, id, &n);

    if (rc != 0 && rc != ESTALE)
        return fs_txn_defer(t, rc);
    if (rc == ESTALE || !fs_node_is_in_trash(n)) {
        fs_unnamed_close(&t->holder->unnamed, id, t->client);
        return 0;
    }
    const struct fs_unnamed_file file = {.inode = id,
                                         .client = t->client,
                                         .subvolume = n->inode->subvolume,
                                         .bytes = n->inode->live_bytes,
                                         .reported_ms = clock_mono_ms()};

    return fs_unnamed_open(&t->holder->unnamed, file);
}

static int take_unnamed(struct fs_txn *t, const Fs__Poll *poll)
{
    size_t most = t->client != 0 ? FS_POLL_UNNAMED_MAX : 0;
    int rc = 0;

    if (poll->n_unnamed_inodes > most || poll->n_closed_inodes > most)
        return EINVAL;
    for (size_t i = 0; i < poll->n_closed_inodes; i++)
        fs_unnamed_close(&t->holder->unnamed, poll->closed_inodes[i], t->client);
    for (size_t i = 0; i < poll->n_unnamed_inodes && rc == 0; i++)
        rc = count_unnamed(t, poll->unnamed_inodes[i]);
    return rc;
}

/* ---- calls ---- */

/* The subvolume of a client that registers, or 0. */
static int find_subvolume(struct fs_txn *t, struct bytes top_directory, uint64_t *out)
{
    struct row_key k;
    struct bytes value;
    struct fs_name name;
    struct fs_node *n;

    *out = fs_confinement(t);
    if (*out != 0 || fs_check_name(top_directory) != 0)
        return 0;
    struct bytes key = row_of_key(&k, FS_ROW_NAME, FS_ROOT_ID, top_directory);
    int rc = map_get(t->rows.map, key, &value);
    if (rc == 0)
        rc = fs_name_decode(key, value, &name);
    if (rc == 0)
        rc = fs_node_follow(t, name.id, &n);
    if (rc == 0)
        *out = n->inode->subvolume;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* EUSERS. */
static int count_client(struct fs_txn *t, uint64_t subvolume)
{
    struct fs_subvolume *s;

    if (t->counters->clients >= FS_SYSTEM_CLIENTS_MAX)
        return EUSERS;
    t->counters->clients++;
    if (subvolume == 0)
        return 0;
    int rc = fs_subvolume_follow(t, subvolume, &s);
    if (rc != 0)
        return rc;
    s->counters->clients++;
    return s->counters->clients > FS_CLIENTS_MAX ? EUSERS : 0;
}

/* EBUSY. */
static int check_rival(struct fs_txn *t, uint64_t id, struct bytes value, void *arg)
{
    const struct fs_client_rights *wanted = arg;
    struct fs_client_rights other;
    int rc = fs_client_decode_rights(value, &other);

    if (rc != 0)
        return rc == DFS_ECORRUPT ? 0 : rc;
    if (!other.is_exclusive || other.subvolume != wanted->subvolume || other.directory != wanted->directory ||
        other.owner == wanted->owner)
        return 0;
    if (!fs_client_is_silent(t, id) || !may_remove_more(t))
        return EBUSY;
    return fs_client_remove(t, id);
}

/* EBUSY. */
static int exclude_rivals(struct fs_txn *t, uint64_t subvolume, const Fs__Exclusion *exclusion)
{
    if (exclusion == NULL)
        return 0;
    struct fs_client_rights wanted = {.subvolume = subvolume, .directory = exclusion->directory, .owner = exclusion->owner};

    return visit_clients(t, 0, check_rival, &wanted);
}

int fs_serve_register(struct fs_txn *t)
{
    const Fs__Register *r = t->call->register_client;
    uint64_t root_id = fs_confinement(t) != 0 ? fs_confinement(t) : FS_ROOT_ID;
    uint64_t subvolume;
    struct fs_node *root;

    if (strlen(r->host) > HOST_MAX || strlen(r->mount_point) > FS_TARGET_MAX || strlen(t->call->release) >= NODE_VERSION_WORD_MAX)
        return EINVAL;
    if (r->buffers && t->key != NULL && t->key->squash != FS__SQUASH__SQUASH_NONE)
        return EINVAL;
    int rc = fs_both(fs_txn_load_counters(t), fs_node_follow(t, root_id, &root));
    if (rc != 0)
        return rc;
    rc = find_subvolume(t, fs_bytes(r->top_directory), &subvolume);
    if (rc == 0)
        rc = exclude_rivals(t, subvolume, r->exclusion);
    if (rc == 0)
        rc = count_client(t, subvolume);
    if (rc != 0)
        return rc;
    t->result.format = t->system->format;
    t->subvolume = subvolume; /* its usage in the result tells the mount that it is in one */
    t->result.client = map_unique(t->rows.map);
    hear(&t->holder->hearing, t->result.client);
    Fs__Client *client =
        FS_MESSAGE(Client, client, .host = r->host, .mount_point = r->mount_point,
                   .is_read_only = r->is_read_only || (t->key != NULL && t->key->is_read_only), .registered_ms = t->rows.now_ms,
                   .key = t->key != NULL ? t->key->id : 0, .subvolume = subvolume);
    Fs__Exclusion exclusion = FS__EXCLUSION__INIT; /* a copy without the unknown fields of the call */

    client->buffers = r->buffers;
    client->release = t->call->release;
    if (r->exclusion != NULL) {
        exclusion.directory = r->exclusion->directory;
        exclusion.owner = r->exclusion->owner;
        client->exclusion = &exclusion;
    }
    rc = fs_client_save(t, t->result.client, client);
    if (rc != 0)
        return rc;
    return fs_node_respond(t, root);
}

/* Its entry goes at once, or a sender could add entries as fast as it can register. */
int fs_serve_unregister(struct fs_txn *t)
{
    struct fs_hearing *h = &t->holder->hearing;
    struct fs_heard *heard = find_heard(h, t->client);

    if (t->client == 0)
        return EINVAL;
    if (heard != NULL)
        ARRAY_REMOVE(h->clients, h->count, (size_t)(heard - h->clients));
    fs_directory_leases_forget(t);
    return fs_client_remove(t, t->client);
}

/* Sets the subvolume whose usage a Poll gets.  ESTALE. */
static int choose_subvolume(struct fs_txn *t, uint64_t wanted)
{
    struct fs_subvolume *s;

    if (fs_confinement(t) == 0)
        t->subvolume = wanted;
    else if (wanted != 0 && wanted != t->subvolume)
        return ESTALE;
    if (t->subvolume == 0)
        return 0;
    int rc = fs_subvolume_find(t, t->subvolume, FS__STATE__ACTIVE, &s);
    return rc == ENOENT ? ESTALE : rc;
}

int fs_serve_poll(struct fs_txn *t)
{
    const Fs__Poll *poll = t->call->poll;

    if (poll->n_open_inodes > FS_POLL_INODES_MAX)
        return EINVAL;
    int rc = choose_subvolume(t, poll->subvolume);
    if (rc != 0)
        return rc;
    rc = take_report(t, poll);
    if (rc == 0)
        rc = take_unnamed(t, poll);
    if (rc != 0)
        return rc;
    t->result.census = t->holder->hearing.census;
    t->result.format = t->system->format;
    return fs_txn_respond_usage(t);
}

static int list_client(struct fs_txn *t, uint64_t id, struct bytes value, void *)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key;
    Fs__Client *client;
    int rc = txn_decode(&t->rows, value, &fs__client__descriptor, &client);

    if (rc != 0)
        return rc;
    t->result.has_more = t->result.n_clients == FS_LIST_MAX;
    if (t->result.has_more)
        return DFS_ENOTFOUND;
    rc = txn_scan(&t->rows, row_of_number(&k, FS_ROW_LOCK_INDEX, id), &cursor);
    if (rc != 0)
        return rc;
    rc = map_next(cursor, &key, &value);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return fs_txn_defer(t, rc);
    const struct fs_heard *heard = find_heard(&t->holder->hearing, id);

    if (heard != NULL) {
        client->dropped_changes = heard->dropped_changes;
        client->relays = heard->relays;
        client->reachable_relays = heard->reachable_relays;
    }
    client->id = id;
    client->has_locks = rc == 0;
    client->silent_ms = silent_ms(&t->holder->hearing, id);
    return txn_append(&t->rows, &t->result.clients, &t->result.n_clients, client);
}

int fs_serve_list_clients(struct fs_txn *t)
{
    return visit_clients(t, t->call->list_clients->after, list_client, NULL);
}

int fs_serve_evict(struct fs_txn *t)
{
    int rc = fs_client_find(t, t->call->evict->client);

    if (rc == FS_CLIENT_EXPIRED)
        return ENOENT;
    if (rc != 0)
        return rc;
    return fs_client_remove(t, t->call->evict->client);
}
