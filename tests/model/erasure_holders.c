/* One shard set and its holders (volume/holder/DESIGN.md): writing, verifying, rebuild, move and scrub.  The code is 2+1, a shard
 * has two blocks, and each shard has two directories that may hold it.
 *
 * Claims: a block that could be decoded after the last fault can still be decoded; and all shards become whole again.
 *
 * Faults take one shard of each stripe at a time, and once one more.  Elections and power cuts are not limited. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { SHARDS = 3, DIRS = 2, BLOCKS = 2, ALL_BLOCKS = (1 << BLOCKS) - 1 };

enum mistake {
    NONE,
    NO_FLUSH,
    NO_VERIFY,
    ID_REUSED,
    COPY_UNCHECKED,
    OUT_FIRST,
    LATE_ORDER,
    OBEYS_ABSENCE,
    DROPS_BETTER,
    NO_SCRUB,
    TRUSTS_RETURN,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NO_FLUSH] = {.name = "no_flush"},             /* a holder reports a shard that it has not flushed */
    [NO_VERIFY] = {.name = "no_verify"},           /* no second replica recomputes the parity */
    [ID_REUSED] = {.name = "id_reused"},           /* a second encoding has the id of an abandoned one */
    [COPY_UNCHECKED] = {.name = "copy_unchecked"}, /* a rebuilt block is not checked against the manifest */
    [OUT_FIRST] = {.name = "out_first"},           /* the former holder is removed before the new one is admitted */
    [LATE_ORDER] = {.name = "late_order"},         /* an order to retire a shard still counts in a later generation */
    [OBEYS_ABSENCE] = {.name = "obeys_absence"},   /* a holder retires a shard because the log lacks it */
    [DROPS_BETTER] = {.name = "drops_better"},     /* a holder is removed although only it has some block intact */
    [NO_SCRUB] = {.name = "no_scrub"},             /* corrupt blocks are not repaired */
    [TRUSTS_RETURN] = {.name = "trusts_return"},   /* the admitted holder may still be obeying an earlier order */
    {0},
};
static enum mistake mistake;

enum role { UNUSED, FILLING, ADMITTED, REMOVED }; /* a removed holder still has its file */
enum phase { WRITING, VERIFIED, CURRENT };

struct holder {
    uint8_t role, has_file, is_flushed, has_reported, is_offline;
    uint8_t intact;         /* a mask of blocks */
    uint8_t is_ordered_out; /* the order is on its way */
    uint8_t is_removing;    /* it has begun to obey, and cannot be stopped */
};

struct shard {
    struct holder holders[DIRS];
    uint8_t faulted; /* the blocks that a fault has taken, until they are repaired */
};

struct state {
    struct shard shards[SHARDS];
    uint8_t phase, has_late_writer;
    uint8_t faults_left, excess_left;
    uint8_t survived; /* the blocks that could be decoded after the last fault */
};

enum reach { ONLINE, ANYWHERE }; /* admitted holders that are up; or also those that are offline or filling */

static int intact_blocks(const struct shard *s, enum reach reach)
{
    int intact = 0;

    for (const struct holder *h = s->holders; h < s->holders + DIRS; h++)
        if (h->role == ADMITTED ? reach == ANYWHERE || !h->is_offline : reach == ANYWHERE && h->role == FILLING && h->is_flushed)
            intact |= h->is_removing ? 0 : h->intact;
    return intact;
}

static int decodable_blocks(const struct state *z, enum reach reach)
{
    int a = intact_blocks(&z->shards[0], reach), b = intact_blocks(&z->shards[1], reach), c = intact_blocks(&z->shards[2], reach);

    return (a & b) | (a & c) | (b & c);
}

static uint8_t obtainable_blocks(const struct state *z, int n)
{
    return (uint8_t)(decodable_blocks(z, ONLINE) | intact_blocks(&z->shards[n], ONLINE));
}

static void remove_file(struct holder *h)
{
    h->has_file = h->is_flushed = h->intact = h->is_removing = 0;
}

/* An election does that, and so does each change of the shard set's row. */
static bool forget_reports(struct state *z)
{
    for (int n = 0; n < SHARDS; n++)
        z->shards[n].holders[0].has_reported = z->shards[n].holders[1].has_reported = false;
    return true;
}

/* ---- encoding ---- */

static bool write_blocks(struct state *z, int n, uint8_t intact)
{
    struct holder *h = &z->shards[n].holders[0];

    if (z->phase != WRITING || h->has_file)
        return false;
    h->has_file = true;
    h->intact = intact;
    return true;
}

static bool write_shard(void *state, int n, int)
{
    return write_blocks(state, n, ALL_BLOCKS);
}

static bool write_wrong_shard(void *state, int n, int)
{
    return write_blocks(state, n, 1);
}

static bool verify_or_promote(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->phase == CURRENT)
        return false;
    for (int n = 0; n < SHARDS; n++) {
        struct holder *h = &z->shards[n].holders[0];

        if (z->phase == VERIFIED) {
            h->role = ADMITTED;
            h->has_reported = false;
        } else if (!h->has_reported || (h->intact != ALL_BLOCKS && mistake != NO_VERIFY)) {
            return false;
        }
    }
    z->phase++;
    return true;
}

static void begin_encoding(struct state *z)
{
    for (int n = 0; n < SHARDS; n++)
        z->shards[n] = (struct shard){.holders[0].role = FILLING};
    z->phase = WRITING;
}

static bool encode_again(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || z->phase == CURRENT)
        return false;
    begin_encoding(z);
    z->has_late_writer = mistake == ID_REUSED;
    return true;
}

static bool write_late(void *state, int n, int dir)
{
    struct state *z = state;

    z->shards[n].holders[dir].intact = 0;
    return z->has_late_writer;
}

/* ---- the leader ---- */

static bool add_holder(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    if (z->phase != CURRENT || h->role == FILLING || h->role == ADMITTED || h->is_offline)
        return false;
    h->role = FILLING;
    return z->shards[n].holders[1 - dir].role != FILLING && forget_reports(z);
}

static bool admit_holder(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    if (z->phase != CURRENT || h->role != FILLING || !h->has_reported)
        return false;
    z->shards[n].faulted &= (uint8_t)~(obtainable_blocks(z, n) & (mistake == COPY_UNCHECKED ? ALL_BLOCKS : h->intact));
    h->role = ADMITTED;
    return forget_reports(z);
}

/* A removed holder that still has its file stands in for one that is offline.  It may have begun to obey its order by then. */
static bool admit_again(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];
    const struct holder *other = &z->shards[n].holders[1 - dir];

    if (h->role != REMOVED || !h->has_file || h->is_offline || other->role != ADMITTED || !other->is_offline)
        return false;
    h->role = ADMITTED;
    h->is_removing = h->is_ordered_out;
    h->is_ordered_out = false;
    return forget_reports(z);
}

static bool remove_holder(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];
    const struct holder *other = &z->shards[n].holders[1 - dir];
    bool is_kept = other->role == ADMITTED && (!other->is_removing || mistake == TRUSTS_RETURN); /* by its report */
    bool is_replaced = is_kept && (!(h->intact & ~other->intact) || mistake == DROPS_BETTER);

    if (h->role != ADMITTED || h->is_removing || other->is_offline ||
        !(is_replaced || (other->role == FILLING && mistake == OUT_FIRST)))
        return false;
    h->role = REMOVED;
    h->is_ordered_out = true;
    return forget_reports(z);
}

/* ---- a holder ---- */

static bool come_back(void *state, int n, int dir)
{
    struct shard *s = &((struct state *)state)->shards[n];
    struct holder *h = &s->holders[dir];

    if (!h->is_offline)
        return false;
    h->is_offline = false;
    if (h->role == ADMITTED)
        s->faulted &= ~h->intact;
    return true;
}

static bool rebuild(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    if (z->phase != CURRENT || h->role != FILLING || h->has_file)
        return false;
    h->intact = obtainable_blocks(z, n);
    h->has_file = true;
    return true;
}

static bool rebuild_wrongly(void *state, int n, int dir)
{
    if (mistake != COPY_UNCHECKED || !rebuild(state, n, dir))
        return false;
    ((struct state *)state)->shards[n].holders[dir].intact &= 1;
    return true;
}

static bool flush(void *state, int n, int dir)
{
    struct holder *h = &((struct state *)state)->shards[n].holders[dir];

    h->is_flushed = true;
    return h->has_file && !h->is_offline;
}

static bool report(void *state, int n, int dir)
{
    struct holder *h = &((struct state *)state)->shards[n].holders[dir];

    h->has_reported = true;
    return h->role == FILLING && h->has_file && (h->is_flushed || mistake == NO_FLUSH);
}

static bool scrub(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    if (h->role != ADMITTED || !h->has_file || h->is_removing || h->is_offline || h->intact == ALL_BLOCKS || mistake == NO_SCRUB)
        return false;
    uint8_t obtainable = obtainable_blocks(z, n);

    if (!(obtainable & ~h->intact))
        return false;
    z->shards[n].faulted &= ~obtainable;
    h->intact |= obtainable;
    return true;
}

static bool receive_order(void *state, int n, int dir)
{
    struct holder *h = &((struct state *)state)->shards[n].holders[dir];

    if (!h->is_ordered_out || h->is_offline)
        return false;
    h->is_ordered_out = false;
    if (h->role == REMOVED || mistake == LATE_ORDER)
        remove_file(h);
    if (h->role == REMOVED)
        h->role = UNUSED;
    return true;
}

static bool finish_removal(void *state, int n, int dir)
{
    struct holder *h = &((struct state *)state)->shards[n].holders[dir];

    if (!h->is_removing)
        return false;
    remove_file(h);
    return true;
}

/* ---- faults ---- */

static bool may_fail(const struct state *z, const struct holder *h)
{
    return z->faults_left > 0 && h->role == ADMITTED && h->has_file && !h->is_removing;
}

/* Counts a fault that has just taken these blocks of shard n.  False if the bounds do not allow it. */
static bool count_fault(struct state *z, int n, int blocks)
{
    bool exceeds_code = blocks & (z->shards[(n + 1) % SHARDS].faulted | z->shards[(n + 2) % SHARDS].faulted);

    if (exceeds_code && z->excess_left == 0)
        return false;
    z->faults_left--;
    z->shards[n].faulted |= (uint8_t)blocks;
    if (exceeds_code) {
        z->excess_left--;
        z->survived = (uint8_t)decodable_blocks(z, ANYWHERE);
    }
    return true;
}

static bool lose_disk(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    if (!may_fail(z, h))
        return false;
    remove_file(h);
    h->is_offline = false;
    return count_fault(z, n, ALL_BLOCKS);
}

static bool go_offline(void *state, int n, int dir)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[dir];

    h->is_offline = true;
    return may_fail(z, h) && count_fault(z, n, ALL_BLOCKS);
}

static bool corrupt(void *state, int n, int way)
{
    struct state *z = state;
    struct holder *h = &z->shards[n].holders[way / BLOCKS];
    int block = 1 << way % BLOCKS;

    if (!may_fail(z, h) || !(h->intact & block))
        return false;
    h->intact &= (uint8_t)~block;
    return count_fault(z, n, block);
}

static bool cut_power(void *state, int node, int)
{
    struct state *z = state;

    for (int n = 0; n < SHARDS; n++)
        for (int dir = 0; dir < DIRS; dir++)
            if (!z->shards[n].holders[dir].is_flushed)
                remove_file(&z->shards[n].holders[dir]);
    return node == 0;
}

static bool elect(void *state, int node, int)
{
    return node == 0 && forget_reports(state);
}

static bool obey_old_log(void *state, int n, int dir)
{
    remove_file(&((struct state *)state)->shards[n].holders[dir]);
    return mistake == OBEYS_ABSENCE;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    return z->phase == CURRENT && (z->survived & ~decodable_blocks(z, ANYWHERE));
}

static bool is_settled(const void *state)
{
    const struct state *z = state;

    for (const struct shard *s = z->shards; s < z->shards + SHARDS && z->survived == ALL_BLOCKS; s++)
        if (intact_blocks(s, ONLINE) != ALL_BLOCKS || (s->holders[0].role != UNUSED && s->holders[1].role != UNUSED))
            return false;
    return true;
}

/* A run in which too many faults have destroyed a block has nothing left to judge. */
static void forget(void *state)
{
    struct state *z = state;

    if (z->survived != ALL_BLOCKS)
        *z = (struct state){.phase = CURRENT};
}

static void order_shards(struct shard *a, struct shard *b)
{
    struct shard first = *a;

    if (memcmp(a, b, sizeof first) > 0) {
        *a = *b;
        *b = first;
    }
}

static void sort(void *state)
{
    struct state *z = state;

    for (struct shard *s = z->shards; s < z->shards + SHARDS && z->phase == CURRENT; s++) {
        struct holder first = s->holders[0];

        if (memcmp(&first, &s->holders[1], sizeof first) > 0) {
            s->holders[0] = s->holders[1];
            s->holders[1] = first;
        }
    }
    order_shards(&z->shards[0], &z->shards[1]);
    order_shards(&z->shards[1], &z->shards[2]);
    order_shards(&z->shards[0], &z->shards[1]);
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    begin_encoding(z);
    z->faults_left = wide ? 3 : 2;
    z->excess_left = chosen == NONE;
    z->survived = ALL_BLOCKS;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(shard) is written", 1, write_shard},
        {"(shard set) is verified, or becomes current", 1, verify_or_promote},
        {"(shard set) is dropped, and another is begun", 1, encode_again},
        {"(shard) gets a new holder in directory", DIRS, add_holder},
        {"(shard) is admitted in directory", DIRS, admit_holder},
        {"(shard) is admitted again in directory", DIRS, admit_again},
        {"(shard) is removed from directory", DIRS, remove_holder},
        {"(shard) is online again in directory", DIRS, come_back},
        {"(shard) is copied or reconstructed in directory", DIRS, rebuild},
        {"(shard) is flushed in directory", DIRS, flush},
        {"(shard) is reported in directory", DIRS, report},
        {"(shard) is repaired by scrub in directory", DIRS, scrub},
        {"(shard) gets the order to retire in directory", DIRS, receive_order},
        {"(shard) has its file removed in directory", DIRS, finish_removal},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(shard) is computed wrongly, with matching checksums", 1, write_wrong_shard},
        {"(shard) is overwritten by the abandoned encoding in directory", DIRS, write_late},
        {"(shard) is rebuilt with a garbled block in directory", DIRS, rebuild_wrongly},
        {"(shard) is lost with the disk of directory", DIRS, lose_disk},
        {"(shard) goes offline in directory", DIRS, go_offline},
        {"(shard) has a block corrupted; 2 * directory + block is", DIRS * BLOCKS, corrupt},
        {"(cluster) loses power", 1, cut_power},
        {"(leader) is replaced", 1, elect},
        {"(shard) is missing from an old log, and retired in directory", DIRS, obey_old_log},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), SHARDS, moves, trials, begin, broken, forget, sort},
                                      &(struct progress){outside_moves, is_settled}, argc, argv);
}
