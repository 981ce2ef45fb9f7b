/* Deferred writes (gateway/fs/store/DESIGN.md): mounts write one file of two blocks, which is truncated, restored, purged and
 * cleaned, while a gateway drains it, grants close, holders change and all SSDs are lost.  `rows` is the map with its tail, which
 * is on the SSDs; the checkpoint and the needles are on the arrays.  A mount stores and commits its own needle in one step.
 *
 * Claims: a content equals its acknowledged writes, no extent names a missing needle, and the deferred bytes stay within their
 * budget.  In the end none is left, and no needle stays behind unless the SSDs were lost. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { BLOCKS = 2, CONTENTS = 2, BUDGET = 2, WRITES = 3 };

enum mistake {
    NONE,
    FINISHES_BEFORE_STORED,
    REPLACES_NEWER,
    CLEARS_WHOLE_QUEUE,
    DEQUEUES_AT_PLAN,
    QUEUE_IN_MEMORY,
    NO_GRANT_CHECK,
    NO_HOLDER_CHECK,
    KEEPS_UNUSED,
    NO_BUDGET,
    BY_INODE,
    OWNER_STAYS,
    STAMPS_ZERO,
    DELETES_BEFORE_CHECKPOINT,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [FINISHES_BEFORE_STORED] = {.name = "finishes_before_stored"},       /* names the needle while it is being written */
    [REPLACES_NEWER] = {.name = "replaces_newer"},                       /* replaces extents that were written after the plan */
    [CLEARS_WHOLE_QUEUE] = {.name = "clears_whole_queue"},               /* takes those out of the queue */
    [DEQUEUES_AT_PLAN] = {.name = "dequeues_at_plan"},                   /* a plan takes its extents out of the queue */
    [QUEUE_IN_MEMORY] = {.name = "queue_in_memory"},                     /* a new holder has an empty queue */
    [NO_GRANT_CHECK] = {.name = "no_grant_check"},                       /* finishes under a closed grant */
    [NO_HOLDER_CHECK] = {.name = "no_holder_check"},                     /* applies the plan of an earlier holder */
    [KEEPS_UNUSED] = {.name = "keeps_unused"},                           /* keeps a needle that has replaced nothing */
    [NO_BUDGET] = {.name = "no_budget"},                                 /* defers any number of writes */
    [BY_INODE] = {.name = "by_inode"},                                   /* finishes in the content that the inode has by then */
    [OWNER_STAYS] = {.name = "owner_stays"},                             /* a truncation does not tell the queue */
    [STAMPS_ZERO] = {.name = "stamps_zero"},                             /* drained extents get no version */
    [DELETES_BEFORE_CHECKPOINT] = {.name = "deletes_before_checkpoint"}, /* deletes what only the tail has retired */
    {.name = NULL},
};
static enum mistake mistake;

/* Each happens at most once. */
enum event { TRUNCATION, UNDO, PURGE, CLEANING, GRANTS_CLOSE, TAKEOVER, CHECKPOINT, LOSS };
static int events_max;

/* A needle is one bit, so a number is also a set of needles.  A value is the version of the write that has stored it. */
struct extent {
    uint16_t value;  /* 0: a hole */
    uint16_t needle; /* 0: inline */
    uint16_t version, is_queued;
};

struct content {
    struct extent extents[BLOCKS];
    uint16_t written[BLOCKS];
    uint16_t queue_knows_trash;
};

struct rows {
    struct content contents[CONTENTS];
    uint16_t current; /* the content of the inode; the other is in the trash */
    uint16_t granted, retired;
};

/* What a drain or the cleaner has read. */
struct plan {
    uint16_t values[BLOCKS];
    uint16_t version; /* 0: there is no plan */
    uint16_t content, needle, is_of_earlier_holder;
};

struct state {
    struct rows rows, checkpoint;
    struct plan drain, cleaning;
    uint16_t version, needles, stored, dead, events;
};

static bool has_happened(const struct state *z, enum event e)
{
    return (z->events & 1 << e) != 0;
}

static bool happen(struct state *z, enum event e)
{
    if (has_happened(z, e) || __builtin_popcount(z->events) == events_max)
        return false;
    z->events |= (uint16_t)(1 << e);
    return true;
}

static uint16_t new_needle(struct state *z)
{
    return (uint16_t)(1 << z->needles++);
}

static uint16_t named_needles(const struct rows *r)
{
    uint16_t named = 0;

    for (int c = 0; c < CONTENTS; c++)
        for (int b = 0; b < BLOCKS; b++)
            named |= r->contents[c].extents[b].needle;
    return named;
}

static int count_inline(const struct rows *r)
{
    int count = 0;

    for (int c = 0; c < CONTENTS; c++)
        for (int b = 0; b < BLOCKS; b++)
            count += r->contents[c].extents[b].value != 0 && r->contents[c].extents[b].needle == 0;
    return count;
}

static void retire_unnamed(struct rows *r, uint16_t needles)
{
    r->retired |= needles & (uint16_t)~named_needles(r);
}

static void replace(struct rows *r, struct extent *e, struct extent by)
{
    uint16_t needle = e->needle;

    *e = by;
    retire_unnamed(r, needle);
}

static void dequeue(struct content *c)
{
    for (int b = 0; b < BLOCKS; b++)
        c->extents[b].is_queued = false;
}

/* The rule of a Move: it replaces only what exists and is not newer. */
static void move(struct rows *r, const struct plan *p, uint16_t stamp)
{
    for (int b = 0; b < BLOCKS; b++) {
        struct extent *e = &r->contents[p->content].extents[b];

        if (p->values[b] != 0 && e->value != 0 && e->version <= p->version)
            replace(r, e, (struct extent){.value = p->values[b], .needle = p->needle, .version = stamp});
    }
}

static void close_grants(struct state *z)
{
    z->rows.retired |= z->rows.granted;
    z->rows.granted = 0;
}

static void take_checkpoint(struct state *z)
{
    z->dead |= z->rows.retired;
    z->rows.retired = 0;
    z->checkpoint = z->rows;
}

/* ---- mounts, operators and faults ---- */

static bool write_block(struct state *z, int block, bool defers)
{
    struct content *c = &z->rows.contents[z->rows.current];

    if (z->version == WRITES)
        return false;
    z->version++;
    struct extent e = {.value = z->version, .version = z->version, .is_queued = defers};

    if (!defers)
        e.needle = new_needle(z);
    z->stored |= e.needle;
    c->written[block] = e.value;
    replace(&z->rows, &c->extents[block], e);
    return true;
}

static bool defer_block(void *state, int, int block)
{
    struct state *z = state;

    if (count_inline(&z->rows) >= BUDGET && mistake != NO_BUDGET)
        return false;
    return write_block(z, block, true);
}

static bool store_block(void *state, int, int block)
{
    return write_block(state, block, false);
}

/* The cleaner's Move does not cross an undo. */
static bool exchange_contents(void *state, int, int is_undo)
{
    struct state *z = state;

    if (z->rows.current != is_undo || has_happened(z, PURGE))
        return false;
    z->rows.contents[z->rows.current].queue_knows_trash = mistake != OWNER_STAYS;
    z->rows.current = !is_undo;
    z->cleaning = (struct plan){0};
    return happen(z, is_undo ? UNDO : TRUNCATION);
}

static bool purge(void *state, int, int)
{
    struct state *z = state;
    uint16_t named = named_needles(&z->rows);

    z->rows.contents[1 - z->rows.current] = (struct content){0};
    retire_unnamed(&z->rows, named);
    return has_happened(z, TRUNCATION) && happen(z, PURGE);
}

static bool begin_cleaning(void *state, int, int)
{
    struct state *z = state;

    z->cleaning = (struct plan){.version = z->version, .content = z->rows.current};
    for (int b = 0; b < BLOCKS; b++)
        z->cleaning.values[b] = z->rows.contents[z->rows.current].extents[b].value;
    return z->version != 0 && happen(z, CLEANING);
}

static bool finish_cleaning(void *state, int, int)
{
    struct state *z = state;

    if (z->cleaning.version == 0)
        return false;
    z->cleaning.needle = new_needle(z);
    z->stored |= z->cleaning.needle;
    move(&z->rows, &z->cleaning, z->cleaning.version);
    retire_unnamed(&z->rows, z->cleaning.needle);
    z->cleaning = (struct plan){0};
    return true;
}

static bool expire_grants(void *state, int, int)
{
    struct state *z = state;

    if (z->rows.granted == 0)
        return false;
    close_grants(z);
    return happen(z, GRANTS_CLOSE);
}

static bool checkpoint(void *state, int, int)
{
    take_checkpoint(state);
    return happen(state, CHECKPOINT);
}

static bool kill_holder(void *state, int, int)
{
    struct state *z = state;

    z->drain = (struct plan){0};
    if (mistake == QUEUE_IN_MEMORY)
        dequeue(&z->rows.contents[z->rows.current]);
    return happen(z, TAKEOVER);
}

/* The operator accepts the loss.  The gateway that drains may survive it. */
static bool lose_ssds(void *state, int, int)
{
    struct state *z = state;

    z->rows = z->checkpoint;
    z->drain.is_of_earlier_holder = z->drain.version != 0;
    z->cleaning = (struct plan){0};
    return happen(z, LOSS);
}

/* ---- the gateway ---- */

static bool plan_drain(void *state, int, int content)
{
    struct state *z = state;
    struct content *c = &z->rows.contents[content];

    if (z->drain.version != 0 || (content != z->rows.current && !c->queue_knows_trash))
        return false;
    z->drain.content = (uint16_t)content;
    for (int b = 0; b < BLOCKS; b++) {
        if (!c->extents[b].is_queued)
            continue;
        z->drain.values[b] = c->extents[b].value;
        if (z->drain.version < c->extents[b].version)
            z->drain.version = c->extents[b].version;
    }
    if (mistake == DEQUEUES_AT_PLAN)
        dequeue(c);
    return z->drain.version != 0;
}

static bool take_id(void *state, int, int)
{
    struct state *z = state;

    if (z->drain.version == 0 || z->drain.needle != 0)
        return false;
    z->drain.needle = new_needle(z);
    z->rows.granted |= z->drain.needle;
    return true;
}

static bool flush_needle(void *state, int, int)
{
    struct state *z = state;

    z->stored |= z->drain.needle;
    return z->drain.needle != 0;
}

static bool finish_drain(void *state, int, int)
{
    struct state *z = state;
    struct plan p = z->drain;

    if (p.needle == 0 || ((z->stored & p.needle) == 0 && mistake != FINISHES_BEFORE_STORED))
        return false;
    z->drain = (struct plan){0};
    if (p.is_of_earlier_holder && mistake != NO_HOLDER_CHECK)
        return true;
    if ((z->rows.granted & p.needle) == 0 && mistake != NO_GRANT_CHECK)
        return true;
    if (mistake == BY_INODE)
        p.content = z->rows.current;
    if (mistake == REPLACES_NEWER)
        p.version = z->version;
    z->rows.granted &= (uint16_t)~p.needle;
    move(&z->rows, &p, mistake == STAMPS_ZERO ? 0 : p.version);
    if (mistake != KEEPS_UNUSED)
        retire_unnamed(&z->rows, p.needle);
    if (mistake == CLEARS_WHOLE_QUEUE)
        dequeue(&z->rows.contents[p.content]);
    return true;
}

static bool delete_dead(void *state, int, int)
{
    struct state *z = state;

    z->stored &= (uint16_t)~z->dead;
    if (mistake == DELETES_BEFORE_CHECKPOINT)
        z->stored &= (uint16_t)~z->rows.retired;
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    for (const struct content *c = z->rows.contents; c < z->rows.contents + CONTENTS; c++)
        for (int b = 0; b < BLOCKS; b++)
            if (c->extents[b].value != c->written[b])
                return true;
    return (named_needles(&z->rows) & ~z->stored) != 0 || count_inline(&z->rows) > BUDGET;
}

/* A lost tail may leave orphans for `dfs fs check`. */
static bool is_settled(const void *state)
{
    struct state z = *(const struct state *)state;

    if (z.drain.version != 0 || count_inline(&z.rows) != 0)
        return false;
    close_grants(&z);
    take_checkpoint(&z);
    return has_happened(&z, LOSS) || (z.stored & ~z.dead) == named_needles(&z.rows);
}

static void begin(void *, int chosen, bool wide)
{
    mistake = chosen;
    events_max = wide ? 4 : 2;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {.text = "plans the drain of the content", .ways = CONTENTS, .make = plan_drain},
        {.text = "is granted an id", .ways = 1, .make = take_id},
        {.text = "flushes the needle", .ways = 1, .make = flush_needle},
        {.text = "finishes the drain", .ways = 1, .make = finish_drain},
        {.text = "deletes the dead needles", .ways = 1, .make = delete_dead},
        {.text = NULL},
    };
    static const struct move outside_moves[] = {
        {.text = "defers a write of the block", .ways = BLOCKS, .make = defer_block},
        {.text = "commits a needle for the block", .ways = BLOCKS, .make = store_block},
        {.text = "truncates the file; 1 if it undoes that:", .ways = 2, .make = exchange_contents},
        {.text = "purges the trash", .ways = 1, .make = purge},
        {.text = "reads the file in order to clean it", .ways = 1, .make = begin_cleaning},
        {.text = "moves what it has read", .ways = 1, .make = finish_cleaning},
        {.text = "closes the grants", .ways = 1, .make = expire_grants},
        {.text = "takes a checkpoint", .ways = 1, .make = checkpoint},
        {.text = "gets a new holder", .ways = 1, .make = kill_holder},
        {.text = "loses all SSDs", .ways = 1, .make = lose_ssds},
        {.text = NULL},
    };
    const struct model model = {
        .state_bytes = sizeof(struct state), .nodes = 1, .moves = moves, .trials = trials, .begin = begin, .broken = broken};
    const struct progress progress = {.outside_moves = outside_moves, .is_settled = is_settled};

    return explore_main_with_progress(&model, &progress, argc, argv);
}
