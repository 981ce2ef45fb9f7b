/* Keeps two generations of a Bloom filter for each client, so its memory does not depend on what the client does.  A report begins
 * a generation.  The one before it stays, because it has the opens that have overtaken the report. */
#include "gateway/fs/store/open_files.h"

#include "gateway/fs/store/txn.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define FILTER_ORDER      16u /* a filter has 2 to this power bits */
#define PAUSE_MS_PER_FILE 1u  /* of a report, before the next one is asked for */

struct filter {
    uint64_t multiplier;    /* of the hash; it is random, so that a false positive does not last */
    uint64_t all_through;   /* the inodes up to this number count as members */
    uint64_t homes_through; /* the same for those whose home_key() is a member */
    bool has_members;
    uint8_t bits[(1u << FILTER_ORDER) / 8];
};

enum { CURRENT, PREVIOUS, GENERATIONS };

struct fs_opener {
    uint64_t client;
    uint64_t subvolume;     /* in which it stays, or 0 */
    struct filter *filters; /* GENERATIONS */
    uint64_t census;        /* the last that it was asked for */
    uint64_t purge_census;  /* the last of those that a purge has begun */
    uint64_t next_census_ms;
    bool owes_report;
    bool has_row;
};

static uint32_t bit_of(const struct filter *f, uint64_t inode)
{
    return (uint32_t)(fs_inode_number(inode) * f->multiplier >> (64 - FILTER_ORDER));
}

static void filter_add(struct filter *f, uint64_t inode)
{
    uint32_t bit = bit_of(f, inode);

    f->bits[bit / 8] |= (uint8_t)(1u << bit % 8);
    f->has_members = true;
}

static bool filter_has(const struct filter *f, uint64_t inode)
{
    uint32_t bit = bit_of(f, inode);

    return fs_inode_number(inode) <= f->all_through || (f->bits[bit / 8] >> bit % 8 & 1) != 0;
}

/* It differs from the directory's id, which says that the directory itself may be open. */
static uint64_t home_key(uint64_t directory)
{
    return ~directory;
}

static bool filter_has_home(const struct filter *f, uint64_t inode, uint64_t directory)
{
    return fs_inode_number(inode) <= f->homes_through && filter_has(f, home_key(directory));
}

/* ---- the table ---- */

/* NULL if the table has not loaded the client yet. */
static struct fs_opener *find_opener(const struct fs_open_files *o, uint64_t client)
{
    uint32_t i = lower_bound_u64(o->clients, sizeof *o->clients, o->count, client);

    return i < o->count && o->clients[i].client == client ? &o->clients[i] : NULL;
}

void fs_open_files_release(struct fs_open_files *o)
{
    for (uint32_t i = 0; i < o->count; i++)
        free(o->clients[i].filters);
    free(o->clients);
    *o = (struct fs_open_files){0};
}

static int list_client(struct fs_open_files *o, uint64_t client, struct bytes value, uint64_t last_number)
{
    struct fs_client_rights rights = {0};
    uint32_t i = lower_bound_u64(o->clients, sizeof *o->clients, o->count, client);

    if (i < o->count && o->clients[i].client == client) {
        o->clients[i].has_row = true;
        return 0;
    }
    (void)fs_client_decode_rights(value, &rights); /* in doubt, it may have any inode open */
    if (!ARRAY_RESERVE(o->clients, o->cap, o->count + 1))
        return DFS_ENOMEM;
    struct filter *filters = calloc(GENERATIONS, sizeof *filters);
    if (filters == NULL)
        return DFS_ENOMEM;
    filters[CURRENT] = (struct filter){.multiplier = rand_u64() | 1, .all_through = last_number, .has_members = true};
    const struct fs_opener opener = {.client = client, .subvolume = rights.subvolume, .filters = filters, .has_row = true};

    ARRAY_INSERT(o->clients, o->count, i, opener);
    return 0;
}

static void drop_unlisted(struct fs_open_files *o)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < o->count; i++) {
        if (o->clients[i].has_row)
            o->clients[kept++] = o->clients[i];
        else
            free(o->clients[i].filters);
    }
    o->count = kept;
}

int fs_open_files_scan(struct fs_txn *t)
{
    struct fs_open_files *o = &t->holder->open_files;
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    o->last_number = max_u64(o->last_number, t->counters->last_number);
    for (uint32_t i = 0; i < o->count; i++)
        o->clients[i].has_row = false;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_CLIENT), &cursor);
    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc == 0 && key.n == ROW_HEAD_BYTES)
            rc = list_client(o, be64_get(key.p + 1), value, t->counters->last_number);
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    drop_unlisted(o);
    t->has_open_files = true;
    return 0;
}

static bool had_lease_on_home(const struct fs_opener *c, uint64_t inode, uint64_t directory)
{
    return filter_has_home(&c->filters[CURRENT], inode, directory) || filter_has_home(&c->filters[PREVIOUS], inode, directory);
}

/* For an inode that is losing its last name in this transaction. */
static bool has_lease_on_home(const struct fs_txn *t, const struct fs_opener *c, const struct fs_node *n)
{
    if (n->stored_links == 0 || (c->client == t->client && t->call != NULL && t->call->closed_inode == n->id))
        return false;
    return fs_directory_is_leased_to(&t->holder->directories, n->stored_directory, c->client);
}

static bool may_be_open(const struct fs_txn *t, const struct fs_node *n, uint64_t ignored_client)
{
    const struct fs_open_files *o = &t->holder->open_files;

    CHECK(t->has_open_files);
    for (uint32_t i = 0; i < o->count; i++) {
        const struct filter *filters = o->clients[i].filters;

        if (o->clients[i].client == ignored_client)
            continue;
        if (o->clients[i].subvolume != 0 && o->clients[i].subvolume != n->inode->subvolume)
            continue;
        if (filter_has(&filters[CURRENT], n->id) || filter_has(&filters[PREVIOUS], n->id))
            return true;
        if (had_lease_on_home(&o->clients[i], n->id, n->stored_directory) || has_lease_on_home(t, &o->clients[i], n))
            return true;
    }
    return false;
}

bool fs_may_be_open(const struct fs_txn *t, const struct fs_node *n)
{
    return may_be_open(t, n, 0);
}

bool fs_may_be_open_elsewhere(const struct fs_txn *t, const struct fs_node *n)
{
    return may_be_open(t, n, t->client);
}

/* ---- opens without a call ---- */

void fs_open_files_note_inode(struct fs_open_files *o, uint64_t client, uint64_t inode)
{
    struct fs_opener *c = find_opener(o, client);

    if (c != NULL)
        filter_add(&c->filters[CURRENT], inode);
}

void fs_open_files_note_directory(struct fs_open_files *o, uint64_t client, uint64_t directory)
{
    struct fs_opener *c = find_opener(o, client);

    if (c == NULL)
        return;
    filter_add(&c->filters[CURRENT], home_key(directory));
    c->filters[CURRENT].homes_through = o->last_number;
}

void fs_open_files_note_move(struct fs_open_files *o, uint64_t inode, uint64_t directory)
{
    for (struct fs_opener *c = o->clients; c < o->clients + o->count; c++)
        if (had_lease_on_home(c, inode, directory))
            filter_add(&c->filters[CURRENT], inode);
}

/* ---- calls ---- */

/* Each census counts once, so a report that is repeated or late drops nothing. */
static void take_report(struct fs_opener *c, const Fs__Poll *poll)
{
    if (c->owes_report && poll->census == c->census) {
        c->filters[PREVIOUS] = c->filters[CURRENT];
        c->filters[CURRENT] = (struct filter){.multiplier = rand_u64() | 1};
        c->owes_report = false;
        c->next_census_ms = clock_mono_ms() + poll->n_open_inodes * PAUSE_MS_PER_FILE;
    }
    for (size_t i = 0; i < poll->n_open_inodes; i++)
        filter_add(&c->filters[CURRENT], poll->open_inodes[i]);
}

static void ask_for_report(struct fs_opener *c, uint64_t purge_census)
{
    bool has_members = c->filters[CURRENT].has_members || c->filters[PREVIOUS].has_members;

    if (purge_census != c->purge_census) {
        c->purge_census = purge_census;
        c->census = purge_census;
        c->owes_report = true;
    } else if (has_members && !c->owes_report && clock_mono_ms() >= c->next_census_ms) {
        c->census = rand_u64() | 1;
        c->owes_report = true;
    }
}

void fs_open_files_note_call(struct fs_txn *t)
{
    struct fs_open_files *o = &t->holder->open_files;
    struct fs_opener *c = find_opener(o, t->client);
    Fs__Call__OpCase op = t->call->op_case;

    if (t->counters != NULL)
        o->last_number = max_u64(o->last_number, t->counters->last_number);
    if (c == NULL)
        return;
    if ((op == FS__CALL__OP_GET_INODE || op == FS__CALL__OP_CREATE) && t->result.n_inodes != 0)
        filter_add(&c->filters[CURRENT], t->result.inodes[0]->id);
    if (op == FS__CALL__OP_POLL && t->result.error == 0) {
        take_report(c, t->call->poll);
        ask_for_report(c, t->holder->hearing.census);
        t->result.census = c->census;
    }
}
