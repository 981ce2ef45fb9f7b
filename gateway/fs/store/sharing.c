/* Keeps a lease for each writer of a file, with the version of the file that it has confirmed.  A writer that has confirmed any
 * version buffers nothing, until a result tells it that it is alone. */
#include "gateway/fs/store/sharing.h"

#include <stdlib.h>

#include "gateway/fs/base/buffering.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/databases.h"
#include "gateway/fs/store/lease_checks.h"
#include "net/sys/clock.h"

#define RETRY_MS 100u /* of a waiter that no notice wakes */

struct fs_writer {
    uint64_t inode, client, until_ms;
    uint64_t directory, subvolume; /* of the file */
    uint64_t confirmed, wanted;    /* versions; the first is 0 while the mount may buffer */
    uint64_t notice, noticed_ms;   /* that it has not answered, or 0 */
    bool has_reopened;             /* since that notice, so the answer that the file is closed may be outdated */
    uint64_t awaited;              /* the version that it waits for the others to confirm, or 0 */
    bool holds_pages;              /* in that wait */
    struct hash_link inode_link;
    TAILQ_ENTRY(fs_writer) age_link;
};

/* ---- the table ---- */

static uint32_t *count_of(struct fs_sharing *s, uint64_t subvolume)
{
    return &s->subvolume_writers[fs_inode_number(subvolume) % FS_SHARING_SLOTS];
}

/* The tag of an id is in its low bits, which choose the bucket. */
static uint64_t hash_of(uint64_t inode)
{
    return fs_inode_number(inode) | inode << (64 - FS_TAG_BITS);
}

static struct fs_writer *find_writer(const struct fs_sharing *s, uint64_t inode, uint64_t client)
{
    struct fs_writer *w;

    HASH_FOREACH_MATCH (w, &s->by_inode, hash_of(inode), inode_link)
        if (w->client == client)
            break;
    return w;
}

static bool has_others(const struct fs_sharing *s, const struct fs_writer *w)
{
    return hash_table_find(&s->by_inode, hash_of(w->inode)) != &w->inode_link || hash_table_find_next(&w->inode_link) != NULL;
}

static void remove_writer(struct fs_sharing *s, struct fs_writer *w)
{
    TAILQ_REMOVE(&s->by_age, w, age_link);
    hash_table_remove(&s->by_inode, &w->inode_link);
    *count_of(s, w->subvolume) -= w->subvolume != 0;
    free(w);
}

void fs_sharing_init(struct fs_sharing *s)
{
    TAILQ_INIT(&s->by_age);
}

void fs_sharing_trim(struct fs_sharing *s, uint64_t now_ms)
{
    for (struct fs_writer *w = TAILQ_FIRST(&s->by_age), *next; w != NULL && w->until_ms <= now_ms; w = next) {
        next = TAILQ_NEXT(w, age_link);
        remove_writer(s, w);
    }
}

void fs_sharing_release(struct fs_sharing *s)
{
    fs_sharing_trim(s, UINT64_MAX);
    hash_table_release(&s->by_inode);
}

/* ---- granting ---- */

static bool may_have_leases(const struct fs_txn *t)
{
    return t->call->client != 0 && !t->holder->is_snapshot && (t->key == NULL || !t->key->is_read_only);
}

/* Under an exclusive lease on the directory, another mount could open the file for writing without a call. */
static void renew(struct fs_txn *t, struct fs_writer *w)
{
    struct fs_sharing *s = &t->holder->sharing;
    uint64_t now_ms = clock_mono_ms();

    w->until_ms = now_ms + FS_WRITER_LEASE_MS;
    TAILQ_REMOVE(&s->by_age, w, age_link);
    TAILQ_INSERT_TAIL(&s->by_age, w, age_link);
    fs_leases_note_use(&t->holder->leases, w->directory, w->client, now_ms + FS_LEASE_MS);
}

/* Returns the caller's lease, or NULL if there is no room for one. */
static struct fs_writer *grant(struct fs_txn *t, const struct fs_node *n)
{
    struct fs_sharing *s = &t->holder->sharing;
    uint64_t subvolume = n->inode->subvolume;

    fs_sharing_trim(s, clock_mono_ms());
    struct fs_writer *w = find_writer(s, n->id, t->call->client);

    if (w == NULL) {
        if (s->by_inode.count < FS_LEASES_MAX && (subvolume == 0 || *count_of(s, subvolume) < FS_SUBVOLUME_LEASES_MAX))
            w = malloc(sizeof *w);
        if (w == NULL)
            return NULL;
        *w = (struct fs_writer){.inode = n->id, .client = t->call->client, .subvolume = subvolume};
        *count_of(s, subvolume) += subvolume != 0;
        hash_table_insert(&s->by_inode, &w->inode_link, hash_of(n->id));
        TAILQ_INSERT_TAIL(&s->by_age, w, age_link);
    }
    w->directory = n->row->directory;
    w->has_reopened = true;
    renew(t, w);
    return w;
}

void fs_sharing_note_creation(struct fs_txn *t)
{
    struct fs_node *n;

    if (t->call->op_case != FS__CALL__OP_CREATE || t->call->sharing == NULL || t->result.error != 0 || !may_have_leases(t))
        return;
    if (fs_node_follow(t, t->result.inodes[0]->id, &n) == 0) /* the transaction has it */
        (void)grant(t, n);
}

/* ---- notices ---- */

/* A writer has one notice at a time, and its answer covers all versions up to then. */
static void ask(struct fs_txn *t, struct fs_writer *w, uint64_t version)
{
    w->wanted = max_u64(w->wanted, version);
    if (w->notice != 0 || w->confirmed >= w->wanted)
        return;
    w->noticed_ms = clock_mono_ms();
    w->has_reopened = false;
    w->notice = fs_leases_notify_writer(
        &t->holder->leases,
        &(struct fs_lease_request){.inode = w->inode, .client = w->client, .subvolume = w->subvolume, .now_ms = w->noticed_ms});
}

static void end_notice(struct fs_txn *t, struct fs_writer *w)
{
    if (w->notice != 0)
        fs_leases_end_notice(&t->holder->leases, w->notice);
    w->notice = 0;
}

/* The mount may buffer again, whatever it has confirmed or is about to. */
static void note_buffering(struct fs_txn *t, struct fs_writer *w)
{
    end_notice(t, w);
    w->confirmed = 0;
    w->wanted = 0;
}

/* A mount confirms only after its invalidation, which waits for the pages that its own write holds.  Two such writes would wait for
 * each other.  Returns NULL if the waiter may go on. */
static struct fs_writer *find_obstacle(const struct fs_sharing *s, const struct fs_writer *waiter)
{
    struct fs_writer *w;

    HASH_FOREACH_MATCH (w, &s->by_inode, hash_of(waiter->inode), inode_link)
        if (w != waiter && w->confirmed < waiter->awaited && !(w->holds_pages && waiter->holds_pages))
            break;
    return w;
}

void fs_sharing_confirm(struct fs_txn *t)
{
    const Fs__ReturnLease *answer = t->call->return_lease;
    struct fs_sharing *s = &t->holder->sharing;
    struct fs_writer *w = find_writer(s, answer->written_inode, t->client);

    if (w == NULL || w->notice == 0 || w->notice != answer->number)
        return;
    end_notice(t, w);
    w->confirmed = answer->version;
    if (answer->version == 0 && !w->has_reopened)
        remove_writer(s, w);
    else
        ask(t, w, 0);
    HASH_FOREACH_MATCH (w, &s->by_inode, hash_of(answer->written_inode), inode_link)
        if (w->awaited != 0 && find_obstacle(s, w) == NULL)
            fs_leases_wake(&t->holder->leases, w->client, clock_mono_ms());
}

/* ---- calls ---- */

/* Sets *out to the time for which an earlier holder's writers may not have renewed their leases yet. */
static int find_inherited_ms(struct fs_txn *t, uint32_t *out)
{
    uint64_t until_ms = t->holder->leases.inherited_until_ms;
    uint64_t now_ms = clock_mono_ms();

    *out = 0;
    if (now_ms >= until_ms)
        return 0;
    int rc = fs_txn_load_counters(t);

    if (rc == 0 && t->counters->clients > 1)
        *out = (uint32_t)(until_ms - now_ms);
    return rc;
}

/* Ends the leases in the waiter's way whose mounts have gone, or have left a notice unanswered for too long.  FS_LEASED. */
static int pass_obstacles(struct fs_txn *t, const struct fs_writer *waiter)
{
    struct fs_sharing *s = &t->holder->sharing;

    for (struct fs_writer *w = find_obstacle(s, waiter); w != NULL; w = find_obstacle(s, waiter)) {
        bool is_overdue = w->notice != 0 && clock_mono_ms() - w->noticed_ms >= FS_BUFFERING_RECALL_MS;
        int rc = fs_client_find(t, w->client);

        if (rc != 0 && rc != FS_CLIENT_EXPIRED)
            return rc;
        if (rc == 0 && !is_overdue)
            return fs_leases_wait(t, RETRY_MS);
        remove_writer(s, w);
    }
    return 0;
}

/* FS_LEASED. */
static int await_others(struct fs_txn *t, struct fs_writer *waiter, const Fs__Sharing *call)
{
    struct fs_writer *w;

    waiter->awaited = call->awaited_version;
    waiter->holds_pages |= call->holds_pages;
    HASH_FOREACH_MATCH (w, &t->holder->sharing.by_inode, hash_of(waiter->inode), inode_link)
        if (w != waiter)
            ask(t, w, waiter->awaited);
    return pass_obstacles(t, waiter);
}

int fs_sharing_serve(struct fs_txn *t, const struct fs_node *n)
{
    const Fs__Sharing *call = t->call->sharing;
    struct fs_sharing *s = &t->holder->sharing;
    struct fs_writer *w = S_ISREG(n->inode->mode) && may_have_leases(t) ? grant(t, n) : NULL;
    bool is_guarded = false;
    uint32_t inherited_ms;

    if (w == NULL)
        return 0;
    int rc = find_inherited_ms(t, &inherited_ms);

    if (rc == 0 && (inherited_ms != 0 || has_others(s, w))) /* only one mount writes it, and the others map it */
        rc = fs_database_check_file(t, n, &is_guarded);
    if (rc == 0 && call->awaited_version != 0 && !is_guarded)
        rc = inherited_ms != 0 ? fs_leases_wait(t, inherited_ms) : await_others(t, w, call);
    if (rc != 0)
        return rc;
    t->result.has_other_writers = !is_guarded && (inherited_ms != 0 || has_others(s, w));
    if (call->awaited_version != 0)
        w->awaited = 0;
    w->holds_pages &= !call->holds_pages;
    if (!t->result.has_other_writers)
        note_buffering(t, w);
    return 0;
}

/* After a takeover or a silence, the writers of a file may not know of each other. */
static int grant_unannounced(struct fs_txn *t, uint64_t inode)
{
    struct fs_sharing *s = &t->holder->sharing;
    struct fs_node *n;
    int rc = fs_node_load(t, inode, &n);

    if (rc != 0)
        return rc == ESTALE || rc == DFS_ECORRUPT ? 0 : fs_txn_defer(t, rc);
    struct fs_writer *w = S_ISREG(n->inode->mode) ? grant(t, n) : NULL;

    if (w == NULL || !has_others(s, w))
        return 0;
    HASH_FOREACH_MATCH (w, &s->by_inode, hash_of(inode), inode_link)
        ask(t, w, FS_ANY_VERSION);
    return 0;
}

int fs_sharing_renew(struct fs_txn *t)
{
    const Fs__Call *call = t->call;
    Fs__Call__OpCase op = call->op_case;
    int rc = 0;

    if ((op != FS__CALL__OP_WATCH_LEASES && op != FS__CALL__OP_RETURN_LEASE && op != FS__CALL__OP_BATCH) || !may_have_leases(t))
        return 0;
    if (call->n_written_inodes > FS_WRITTEN_INODES_MAX)
        return EINVAL;
    for (size_t i = 0; i < call->n_written_inodes && rc == 0; i++) {
        struct fs_writer *w = find_writer(&t->holder->sharing, call->written_inodes[i], call->client);

        if (w == NULL) {
            rc = grant_unannounced(t, call->written_inodes[i]);
            continue;
        }
        renew(t, w);
        if (op != FS__CALL__OP_WATCH_LEASES && !has_others(&t->holder->sharing, w)) /* it may have reopened it without a call */
            note_buffering(t, w);
    }
    return rc;
}
