/* Keeps the leases in a table of fixed size, and shortens them where they would make clients wait for each other. */
#include "gateway/fs/store/leases.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "needle/bytes.h"
#include "needle/err.h"

#define SLOTS                   32768u
#define RECENT_USE_MS           1000u /* a change so soon after another client's use makes its directory contended */
#define DIRECTORY_CONTENTION_MS 600000u
#define GENERAL_CONTENTION_MS   3000u
#define RECALL_MS               1000u /* within which a change that has waited is expected again */

struct fs_lease_slot {
    uint64_t client;             /* that has asked last */
    uint64_t until_ms;           /* the end of its lease */
    uint64_t others_until_ms;    /* the end of those that were granted before it took the slot */
    uint64_t recalled_until_ms;  /* no lease is granted before then */
    uint64_t contended_until_ms; /* of a directory */
    uint64_t creator, created_ms;
};

int fs_leases_init(struct fs_leases *l)
{
    *l = (struct fs_leases){.slots = calloc(SLOTS, sizeof *l->slots)};
    return l->slots != NULL ? 0 : DFS_ENOMEM;
}

void fs_leases_release(struct fs_leases *l)
{
    free(l->slots);
    l->slots = NULL;
}

static struct fs_lease_slot *slot_of(const struct fs_leases *l, uint64_t id)
{
    return &l->slots[fs_inode_number(id) % SLOTS];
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
    if (slot->client != r->client) {
        slot->others_until_ms = max_u64(slot->others_until_ms, slot->until_ms);
        slot->client = r->client;
        slot->until_ms = 0;
    }
    slot->until_ms = max_u64(slot->until_ms, r->now_ms + length_ms + margin_ms);
    return length_ms;
}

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

uint32_t fs_leases_recall(struct fs_leases *l, const struct fs_lease_request *r)
{
    struct fs_lease_slot *slot = slot_of(l, r->inode);
    uint64_t until_ms = slot->others_until_ms;

    if (slot->client != r->client)
        until_ms = max_u64(until_ms, slot->until_ms);
    if (until_ms != 0 && r->now_ms < until_ms + RECENT_USE_MS)
        note_contention(l, r);
    if (until_ms <= r->now_ms)
        return 0;
    /* Even in a contended directory, an inode may share its slot with one of a tree that another client is scanning. */
    if (until_ms - r->now_ms > FS_SHORT_LEASE_MS + FS_LEASE_MARGIN_MS)
        note_general_contention(l, r);
    slot->recalled_until_ms = max_u64(slot->recalled_until_ms, until_ms + RECALL_MS);
    return (uint32_t)(until_ms - r->now_ms);
}
