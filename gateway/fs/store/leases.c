/* Keeps the leases in a hash table, recalls them, and shortens them where they would make clients wait for each other. */
#include "gateway/fs/store/leases.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "needle/array.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"

#define SLOTS                   32768u
#define RECENT_USE_MS           1000u /* a change so soon after another client's use makes its directory contended */
#define DIRECTORY_CONTENTION_MS 600000u
#define GENERAL_CONTENTION_MS   3000u
#define RECALL_MS               1000u /* within which a change that has waited is expected again */

/* It stays for RECENT_USE_MS after its end.  One of length 0 only records a use. */
struct fs_lease {
    uint64_t inode, client, subvolume, until_ms;
    bool is_awaited; /* by a change, and neither returned nor counted as timed out */
    struct hash_link inode_link;
    TAILQ_ENTRY(fs_lease) age_link;
};

struct fs_lease_slot {
    uint64_t recalled_until_ms;  /* no lease is granted before then */
    uint64_t contended_until_ms; /* of a directory */
    uint64_t creator, created_ms;
    uint64_t forced_until_ms;  /* the end of a lease for which the table had no room */
    uint32_t subvolume_leases; /* those of the clients of a subvolume */
    /* Of the leases on the inodes in a directory: who got the last, the end of its own, and that of all others. */
    uint64_t lessee, lessee_until_ms, others_until_ms;
};

int fs_leases_init(struct fs_leases *l, struct fs_lease_counts *counts)
{
    *l = (struct fs_leases){.counts = counts, .slots = calloc(SLOTS, sizeof *l->slots)};
    TAILQ_INIT(&l->by_age);
    return l->slots != NULL ? 0 : DFS_ENOMEM;
}

void fs_leases_release(struct fs_leases *l)
{
    fs_leases_trim(l, UINT64_MAX);
    hash_table_release(&l->by_inode);
    free(l->slots);
    free(l->notices);
    *l = (struct fs_leases){0};
}

static struct fs_lease_slot *slot_of(const struct fs_leases *l, uint64_t id)
{
    return &l->slots[fs_inode_number(id) % SLOTS];
}

/* ---- granting ---- */

void fs_leases_trim(struct fs_leases *l, uint64_t now_ms)
{
    for (struct fs_lease *lease = TAILQ_FIRST(&l->by_age), *next; lease != NULL; lease = next) {
        if (now_ms < lease->until_ms + (l->by_inode.count < FS_LEASES_MAX ? RECENT_USE_MS : 0))
            return;
        next = TAILQ_NEXT(lease, age_link);
        l->counts->inode_timeouts += lease->is_awaited;
        TAILQ_REMOVE(&l->by_age, lease, age_link);
        hash_table_remove(&l->by_inode, &lease->inode_link);
        slot_of(l, lease->subvolume)->subvolume_leases -= lease->subvolume != 0;
        free(lease);
    }
}

static struct fs_lease *find_lease(const struct fs_leases *l, uint64_t inode, uint64_t client)
{
    struct fs_lease *lease;

    HASH_FOREACH_MATCH (lease, &l->by_inode, fs_inode_number(inode), inode_link)
        if (lease->inode == inode && lease->client == client)
            break;
    return lease;
}

void fs_leases_note_use(struct fs_leases *l, uint64_t directory, uint64_t client, uint64_t until_ms)
{
    struct fs_lease_slot *slot = slot_of(l, directory);

    if (slot->lessee != client) {
        slot->others_until_ms = max_u64(slot->others_until_ms, slot->lessee_until_ms);
        slot->lessee = client;
        slot->lessee_until_ms = 0;
    }
    slot->lessee_until_ms = max_u64(slot->lessee_until_ms, until_ms);
}

bool fs_leases_are_within(const struct fs_leases *l, const struct fs_lease_request *r)
{
    const struct fs_lease_slot *slot = slot_of(l, r->inode);
    const struct fs_lease *lease;

    if (r->now_ms < max_u64(slot->others_until_ms, slot->forced_until_ms))
        return true;
    if (slot->lessee != r->client && r->now_ms < slot->lessee_until_ms)
        return true;
    HASH_FOREACH_MATCH (lease, &l->by_inode, fs_inode_number(r->inode), inode_link)
        if (lease->inode == r->inode && lease->client != r->client && r->now_ms < lease->until_ms)
            return true;
    return false;
}

/* Returns false if there is no room. */
static bool extend_lease(struct fs_leases *l, const struct fs_lease_request *r, uint64_t until_ms)
{
    struct fs_lease *lease = find_lease(l, r->inode, r->client);

    fs_leases_note_use(l, r->directory, r->client, until_ms);
    if (lease != NULL) {
        TAILQ_REMOVE(&l->by_age, lease, age_link);
    } else {
        uint32_t *subvolume_leases = &slot_of(l, r->subvolume)->subvolume_leases;

        if (l->by_inode.count < FS_LEASES_MAX && (r->subvolume == 0 || *subvolume_leases < FS_SUBVOLUME_LEASES_MAX))
            lease = malloc(sizeof *lease);
        if (lease == NULL)
            return false;
        *lease = (struct fs_lease){.inode = r->inode, .client = r->client, .subvolume = r->subvolume};
        *subvolume_leases += r->subvolume != 0;
        hash_table_insert(&l->by_inode, &lease->inode_link, fs_inode_number(r->inode));
    }
    lease->until_ms = max_u64(lease->until_ms, until_ms);
    TAILQ_INSERT_TAIL(&l->by_age, lease, age_link);
    return true;
}

uint32_t fs_leases_grant(struct fs_leases *l, const struct fs_lease_request *r, uint32_t contended_ms)
{
    struct fs_lease_slot *slot = slot_of(l, r->inode);
    uint64_t general_until_ms = r->is_new ? l->new_contended_until_ms : l->contended_until_ms;
    bool is_contended = r->now_ms < general_until_ms || r->now_ms < slot_of(l, r->directory)->contended_until_ms;
    uint32_t length_ms = is_contended ? contended_ms : FS_LEASE_MS;
    uint32_t margin_ms = length_ms > 0 ? FS_LEASE_MARGIN_MS : 0;

    if (r->now_ms < slot->recalled_until_ms)
        return 0;
    if (r->is_new) {
        slot->creator = r->client;
        slot->created_ms = r->now_ms;
    }
    fs_leases_trim(l, r->now_ms);
    if (!extend_lease(l, r, r->now_ms + length_ms + margin_ms))
        return 0;
    return length_ms;
}

/* ---- notices ---- */

static void drop_ended_notices(struct fs_leases *l, uint64_t now_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < l->notice_count; i++)
        if (now_ms < l->notices[i].until_ms)
            l->notices[kept++] = l->notices[i];
    l->notice_count = kept;
}

uint64_t fs_leases_next_notice(struct fs_leases *l)
{
    l->last_notice++;
    return l->last_notice;
}

/* Without room for it, a change waits for the end of the lease. */
static void add_notice(struct fs_leases *l, struct fs_lease_notice notice)
{
    if (l->notice_count == FS_LEASE_NOTICES_MAX || !ARRAY_RESERVE(l->notices, l->notice_cap, l->notice_count + 1))
        return;
    notice.number = fs_leases_next_notice(l);
    l->notices[l->notice_count++] = notice;
}

/* It takes the place of the client's earlier ones. */
void fs_leases_wake(struct fs_leases *l, uint64_t client, uint64_t now_ms)
{
    for (uint32_t i = 0; i < l->notice_count; i++)
        if (l->notices[i].client == client && l->notices[i].inode == 0 && l->notices[i].written_inode == 0)
            l->notices[i].until_ms = now_ms;
    drop_ended_notices(l, now_ms);
    add_notice(l, (struct fs_lease_notice){.client = client, .until_ms = now_ms + FS_LEASE_MS});
}

/* The return for an earlier notice must not end this lease. */
void fs_leases_force(struct fs_leases *l, const struct fs_lease_request *r)
{
    uint64_t until_ms = r->now_ms + FS_LEASE_MS + FS_LEASE_MARGIN_MS;

    for (uint32_t i = 0; i < l->notice_count; i++)
        if (l->notices[i].client == r->client && l->notices[i].inode == r->inode)
            l->notices[i].until_ms = r->now_ms;
    fs_leases_trim(l, r->now_ms);
    if (!extend_lease(l, r, until_ms))
        slot_of(l, r->inode)->forced_until_ms = until_ms;
}

/* How many notices the changes of the clients of a subvolume may still cause. */
static uint32_t room_for_notices(const struct fs_leases *l, uint64_t subvolume)
{
    uint32_t count = 0;

    if (subvolume == 0)
        return FS_LEASE_NOTICES_MAX;
    for (uint32_t i = 0; i < l->notice_count; i++)
        count += l->notices[i].subvolume == subvolume;
    return FS_SUBVOLUME_NOTICES_MAX - (uint32_t)min_u64(count, FS_SUBVOLUME_NOTICES_MAX);
}

uint64_t fs_leases_notify_writer(struct fs_leases *l, const struct fs_lease_request *r)
{
    uint64_t last = l->last_notice;

    drop_ended_notices(l, r->now_ms);
    if (room_for_notices(l, r->subvolume) > 0)
        add_notice(l, (struct fs_lease_notice){.client = r->client,
                                               .written_inode = r->inode,
                                               .subvolume = r->subvolume,
                                               .until_ms = r->now_ms + FS_WRITER_LEASE_MS});
    return l->last_notice != last ? l->last_notice : 0;
}

void fs_leases_end_notice(struct fs_leases *l, uint64_t number)
{
    for (uint32_t i = 0; i < l->notice_count; i++)
        if (l->notices[i].number == number)
            l->notices[i].until_ms = 0;
}

static bool is_recalled_for(const struct fs_leases *l, uint64_t inode, uint64_t waiter, uint64_t now_ms)
{
    for (uint32_t i = 0; i < l->notice_count; i++)
        if (l->notices[i].inode == inode && l->notices[i].waiter == waiter && now_ms < l->notices[i].until_ms)
            return true;
    return false;
}

static void announce_recall(struct fs_leases *l, const struct fs_lease_request *r)
{
    const struct fs_lease *lease;

    drop_ended_notices(l, r->now_ms);
    if (is_recalled_for(l, r->inode, r->client, r->now_ms))
        return;
    uint32_t room = room_for_notices(l, r->subvolume);

    HASH_FOREACH_MATCH (lease, &l->by_inode, fs_inode_number(r->inode), inode_link) {
        const struct fs_lease_notice notice = {.client = lease->client,
                                               .inode = r->inode,
                                               .waiter = r->client,
                                               .subvolume = r->subvolume,
                                               .until_ms = lease->until_ms};

        if (room == 0 || lease->inode != r->inode || lease->client == r->client || lease->until_ms <= r->now_ms)
            continue;
        add_notice(l, notice);
        room--;
    }
}

/* No lease is granted on an inode while it has a notice, so this finds none that is newer than the notice.  May be NULL. */
static struct fs_lease *find_recalled(const struct fs_leases *l, uint64_t client, uint64_t number)
{
    for (uint32_t i = 0; i < l->notice_count; i++)
        if (l->notices[i].number == number && l->notices[i].client == client)
            return find_lease(l, l->notices[i].inode, client);
    return NULL;
}

void fs_leases_return(struct fs_leases *l, uint64_t client, uint64_t number, uint64_t now_ms)
{
    drop_ended_notices(l, now_ms);
    struct fs_lease *lease = find_recalled(l, client, number);

    if (lease == NULL)
        return;
    lease->until_ms = now_ms;
    lease->is_awaited = false;
    for (uint32_t i = 0; i < l->notice_count; i++) {
        const struct fs_lease_notice recall = l->notices[i];

        if (recall.inode != lease->inode || recall.client != client)
            continue;
        l->notices[i].until_ms = now_ms;
        if (recall.waiter != 0 && !is_recalled_for(l, recall.inode, recall.waiter, now_ms))
            add_notice(
                l, (struct fs_lease_notice){.client = recall.waiter, .subvolume = recall.subvolume, .until_ms = recall.until_ms});
    }
}

/* ---- recalling ---- */

/* A program that works through a tree would otherwise wait once in each directory. */
static void note_general_contention(struct fs_leases *l, const struct fs_lease_request *r)
{
    const struct fs_lease_slot *slot = slot_of(l, r->inode);
    bool is_of_other = slot->creator != 0 && slot->creator != r->client;

    l->contended_until_ms = r->now_ms + GENERAL_CONTENTION_MS;
    if (is_of_other && r->now_ms < slot->created_ms + FS_LEASE_MS + FS_LEASE_MARGIN_MS)
        l->new_contended_until_ms = l->contended_until_ms;
}

static void note_contention(struct fs_leases *l, const struct fs_lease_request *r)
{
    struct fs_lease_slot *directory = slot_of(l, r->directory);

    if (directory->contended_until_ms <= r->now_ms)
        note_general_contention(l, r);
    directory->contended_until_ms = r->now_ms + DIRECTORY_CONTENTION_MS;
}

uint64_t fs_leases_end_of_others_ms(const struct fs_leases *l, const struct fs_lease_request *r)
{
    const struct fs_lease *lease;
    uint64_t until_ms = 0;

    HASH_FOREACH_MATCH (lease, &l->by_inode, fs_inode_number(r->inode), inode_link)
        if (lease->inode == r->inode && lease->client != r->client)
            until_ms = max_u64(until_ms, lease->until_ms);
    return until_ms;
}

/* A change is repeated while it waits, but each lease counts once. */
static void count_waits(struct fs_leases *l, const struct fs_lease_request *r)
{
    struct fs_lease *lease;

    HASH_FOREACH_MATCH (lease, &l->by_inode, fs_inode_number(r->inode), inode_link) {
        bool lasts = r->now_ms < lease->until_ms;

        if (lease->inode != r->inode || lease->client == r->client || lease->is_awaited == lasts)
            continue;
        lease->is_awaited = lasts;
        if (lasts)
            l->counts->inode_recalls++;
        else
            l->counts->inode_timeouts++;
    }
}

uint32_t fs_leases_recall(struct fs_leases *l, const struct fs_lease_request *r)
{
    struct fs_lease_slot *slot = slot_of(l, r->inode);
    uint64_t until_ms = max_u64(fs_leases_end_of_others_ms(l, r), r->now_ms < slot->forced_until_ms ? slot->forced_until_ms : 0);

    count_waits(l, r);
    if (until_ms != 0 && r->now_ms < until_ms + RECENT_USE_MS)
        note_contention(l, r);
    if (until_ms <= r->now_ms)
        return 0;
    if (until_ms - r->now_ms > FS_SHORT_LEASE_MS + FS_LEASE_MARGIN_MS)
        note_general_contention(l, r);
    slot->recalled_until_ms = max_u64(slot->recalled_until_ms, until_ms + RECALL_MS);
    announce_recall(l, r);
    return (uint32_t)(until_ms - r->now_ms);
}

/* ---- invariant 8 of ../LEASES.md ---- */

void fs_leases_verify(const struct fs_leases *l)
{
    const struct fs_lease *lease;
    size_t count = 0;

    TAILQ_FOREACH (lease, &l->by_age, age_link) {
        CHECK(find_lease(l, lease->inode, lease->client) == lease);
        CHECK(lease->subvolume == 0 || slot_of(l, lease->subvolume)->subvolume_leases != 0);
        count++;
    }
    CHECK(count == l->by_inode.count && l->notice_count <= FS_LEASE_NOTICES_MAX);
    for (uint32_t i = 0; i < l->notice_count; i++)
        CHECK(l->notices[i].number <= l->last_notice && (i == 0 || l->notices[i - 1].number < l->notices[i].number));
}
