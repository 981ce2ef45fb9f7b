/* The recovery points of cli/backup/DESIGN.md.  The source has two volumes, one file, and one journal whose checkpoint c needs the
 * needle c in volume c % 2.  A dead needle is punched, which changes its record without changing any length.  The journal also
 * stands for a partition of file systems: each of its writes belongs to a new one, which the first partition has listed before. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { VOLUMES = 2, ROWS = 16, POINTS = 4, CHANGES_MAX = 3, FILE_KEY = CHANGES_MAX + 1, OTHER_KEY, KEYS };
enum { TOMBSTONE = 0, HOLE = 100, NO_PIN = 100 };
enum { BEGIN, PIN, PIN_FIRST, LENGTH_0, LENGTH_1, FETCH_0, FETCH_1, VERIFY, POINT };

enum {
    AS_IT_IS,
    COPY_BEFORE_PIN,
    NO_PIN_IF_UNCHANGED,
    REUSE_ANY_PIN,
    NO_PIN_CHECK,
    TRUST_HEARTBEAT,
    TRUST_LENGTH,
    KEEP_STALE_REPLICA,
    NO_TOMBSTONES,
    COMPARE_KEYS_ONLY,
    FOLLOW_VACUUM,
    COMPACT_TO_NEWEST,
    TIME_OF_END,
    PROMOTE_WHOLE,
    FAILBACK_BY_LENGTH,
    FOLLOW_PUNCH,
    FIRST_PARTITION_FIRST,
    COMPACT_TO_POINTS,
    DROP_TOMBSTONES,
    NO_LOSS_CHECK,
    EXPIRE_LAST_WHOLE,
};

static const struct trial trials[] = {
    [AS_IT_IS] = {.name = "as_it_is", .holds = true},
    [COPY_BEFORE_PIN] = {.name = "copy_before_pin"},         /* the lengths are read before the journal is pinned */
    [NO_PIN_IF_UNCHANGED] = {.name = "no_pin_if_unchanged"}, /* a journal that has not changed since the last point gets no pin */
    [REUSE_ANY_PIN] = {.name = "reuse_any_pin"},             /* the last pin is used again although the journal has a tail */
    [NO_PIN_CHECK] = {.name = "no_pin_check"},               /* a point is written although its pin was dropped during the run */
    [TRUST_HEARTBEAT] = {.name = "trust_heartbeat"}, /* a volume is skipped because the masters' size for it has not changed */
    [TRUST_LENGTH] = {.name = "trust_length"},       /* or because its length is the same, although it was vacuumed */
    [KEEP_STALE_REPLICA] = {.name = "keep_stale_replica"}, /* the replica of the last run is used without a new lookup */
    [NO_TOMBSTONES] = {.name = "no_tombstones"},           /* after a vacuum, the files that the source no longer has stay live */
    [COMPARE_KEYS_ONLY] = {.name = "compare_keys_only"},   /* after a vacuum, a record counts as present if its key is */
    [FOLLOW_VACUUM] = {.name = "follow_vacuum"},           /* after a vacuum the files are rebuilt */
    [COMPACT_TO_NEWEST] = {.name = "compact_to_newest"},   /* compaction keeps only what the newest point needs */
    [TIME_OF_END] = {.name = "time_of_end"},               /* a point is labelled with the end of its run */
    [PROMOTE_WHOLE] = {.name = "promote_whole"},           /* promotion does not cut the volumes back to the point */
    [FAILBACK_BY_LENGTH] = {.name = "failback_by_length"}, /* failback continues the old site's files at their lengths */
    [FOLLOW_PUNCH] = {.name = "follow_punch"},             /* the mirror punches the records that the source has punched */
    [FIRST_PARTITION_FIRST] = {.name = "first_partition_first"}, /* the list of file systems is pinned before their partition */
    [COMPACT_TO_POINTS] = {.name = "compact_to_points"},         /* compaction drops what a run without a point has appended */
    [DROP_TOMBSTONES] = {.name = "drop_tombstones"},             /* or the tombstones of records that earlier points need */
    [NO_LOSS_CHECK] = {.name = "no_loss_check"},                 /* a point counts as whole although the source has lost a needle */
    [EXPIRE_LAST_WHOLE] = {.name = "expire_last_whole"},         /* the last point with the whole journal expires like any other */
    {0},
};

struct log {
    uint8_t count, key[ROWS], value[ROWS];
};

/* How much of which arrangement of a volume's records. */
struct cursor {
    uint8_t layout, rows;
};

struct point {
    uint8_t rows[VOLUMES], root, file, has_loss;
};

struct state {
    /* the source */
    struct log logs[VOLUMES], stale; /* a replica of volume 0, if it has rows */
    uint8_t layout[VOLUMES], stale_layout, acked, checkpoint, pin, has_lost;
    uint8_t history[CHANGES_MAX + 1], newest; /* the values of the file */
    /* the mirror's directory */
    struct log copy[VOLUMES];
    struct cursor cursor[VOLUMES];
    struct point points[POINTS];
    uint8_t point_count;
    struct run {
        uint8_t step, acked, newest, root, listed;
        struct cursor lengths[VOLUMES];
    } run;
    uint8_t changes_left, faults_left, runs_left, is_wrong;
};

static const struct cursor first_cursors[VOLUMES] = {{0, 2}, {0, 0}};
static int mistake;

/* ---- volumes ---- */

static void append(struct log *l, int key, int value)
{
    l->key[l->count] = (uint8_t)key;
    l->value[l->count++] = (uint8_t)value;
}

static void append_rows(struct log *l, const struct log *from, int first, int end)
{
    for (int i = first; i < end && i < from->count; i++)
        append(l, from->key[i], from->value[i]);
}

static struct log prefix(const struct log *l, int rows)
{
    struct log out = {0};

    append_rows(&out, l, 0, rows);
    return out;
}

static int value_of(const struct log *l, int key)
{
    for (int i = l->count; i-- > 0;)
        if (l->key[i] == key)
            return l->value[i];
    return TOMBSTONE;
}

/* Appends the rows that make the content equal. */
static void follow(struct log *ours, const struct log *theirs, int with_mistake)
{
    for (int key = 0; key < KEYS; key++) {
        int had = value_of(ours, key), wanted = value_of(theirs, key);

        if (had != wanted &&
            (wanted == TOMBSTONE ? with_mistake != NO_TOMBSTONES : with_mistake != COMPARE_KEYS_ONLY || had == TOMBSTONE))
            append(ours, key, wanted);
    }
}

static struct log live_rows(const struct log *l)
{
    struct log out = {0};

    follow(&out, l, AS_IT_IS);
    return out;
}

static void punch(struct log *l, int key)
{
    for (int i = 0; i < l->count; i++)
        l->value[i] = l->key[i] == key && l->value[i] != TOMBSTONE ? HOLE : l->value[i];
}

static struct log at_point(const struct state *z, const struct point *p, int v)
{
    return prefix(&z->copy[v], p->rows[v]);
}

/* ---- the source ---- */

static bool spend(uint8_t *left)
{
    return *left > 0 && (*left)-- > 0;
}

static bool change(void *state, int, int way)
{
    struct state *z = state;

    if ((way == 2 && z->history[z->newest] == TOMBSTONE) || !spend(&z->changes_left))
        return false;
    if (way == 0) {
        z->acked++;
        return true;
    }
    z->newest++;
    z->history[z->newest] = way == 1 ? z->newest + 1 : TOMBSTONE;
    append(&z->logs[0], FILE_KEY, z->history[z->newest]);
    return true;
}

static bool checkpoint(void *state, int, int)
{
    struct state *z = state;

    if (z->acked == z->checkpoint)
        return false;
    z->checkpoint = z->acked;
    append(&z->logs[z->acked % 2], z->acked, 1);
    return true;
}

static bool delete_needle(void *state, int, int key)
{
    struct state *z = state;
    struct log *l = &z->logs[key % 2];

    if (key == z->checkpoint || key == z->pin || value_of(l, key) == TOMBSTONE)
        return false;
    punch(l, key);
    append(l, key, TOMBSTONE);
    return true;
}

static bool vacuum(void *state, int, int v)
{
    struct state *z = state;
    struct log live = live_rows(&z->logs[v]);

    if (live.count == z->logs[v].count || !spend(&z->faults_left))
        return false;
    z->logs[v] = live;
    z->layout[v]++;
    return true;
}

static bool fail(void *state, int, int way)
{
    struct state *z = state;

    if (!spend(&z->faults_left))
        return false;
    if (way == 0 && mistake == KEEP_STALE_REPLICA) {
        z->stale = z->logs[0];
        z->stale_layout = z->layout[0];
    }
    if (way == 0)
        z->layout[0]++;
    z->pin = way == 1 ? NO_PIN : z->pin;
    z->run = way == 2 ? (struct run){0} : z->run;
    return true;
}

static bool lose_needle(void *state, int, int)
{
    struct state *z = state;

    if (!spend(&z->faults_left))
        return false;
    append(&z->logs[z->checkpoint % 2], z->checkpoint, TOMBSTONE);
    z->has_lost = true;
    return true;
}

/* ---- the mirror ---- */

static struct cursor replica(const struct state *z, int v, const struct log **out)
{
    bool is_stale = v == 0 && z->stale.count > 0 && z->stale_layout == z->cursor[0].layout;

    *out = is_stale ? &z->stale : &z->logs[v];
    return (struct cursor){is_stale ? z->stale_layout : z->layout[v], (*out)->count};
}

static bool same(struct cursor a, struct cursor b)
{
    return a.layout == b.layout && a.rows == b.rows;
}

static void pin(struct state *z)
{
    if (mistake == NO_PIN_IF_UNCHANGED && z->acked == z->points[z->point_count - 1].root) {
        z->run.root = z->acked;
        z->pin = NO_PIN;
    } else if (z->pin != NO_PIN && (z->pin == z->acked || mistake == REUSE_ANY_PIN)) {
        z->run.root = z->pin;
    } else {
        checkpoint(z, 0, 0);
        z->run.root = z->pin = z->acked;
    }
}

static void read_length(struct state *z, int v)
{
    const struct log *l;
    struct cursor seen = replica(z, v, &l);
    bool is_skipped = (mistake == TRUST_HEARTBEAT && same(first_cursors[v], z->cursor[v])) ||
                      (mistake == TRUST_LENGTH && seen.rows == z->cursor[v].rows);

    z->run.lengths[v] = is_skipped ? z->cursor[v] : seen;
}

static void fetch(struct state *z, int v)
{
    const struct log *l;
    struct cursor now = replica(z, v, &l), had = z->cursor[v], wanted = z->run.lengths[v];
    struct log theirs = prefix(l, wanted.rows);

    if (same(had, wanted))
        return;
    if (now.layout != wanted.layout) {
        z->run.lengths[v] = now;
        z->run.step--;
        return;
    }
    if (had.layout == now.layout)
        append_rows(&z->copy[v], l, had.rows, wanted.rows);
    else if (mistake == FOLLOW_VACUUM)
        z->copy[v] = theirs;
    else
        follow(&z->copy[v], &theirs, mistake);
    for (int i = 0; i < theirs.count && mistake == FOLLOW_PUNCH; i++)
        if (theirs.key[i] != FILE_KEY && theirs.value[i] == TOMBSTONE)
            punch(&z->copy[v], theirs.key[i]);
    z->cursor[v] = wanted;
}

static void write_point(struct state *z)
{
    int since = mistake == TIME_OF_END ? z->newest : z->run.newest, acked = mistake == TIME_OF_END ? z->acked : z->run.acked;
    struct point *p = &z->points[z->point_count++];

    *p = (struct point){
        .rows = {z->copy[0].count, z->copy[1].count}, .root = z->run.root, .file = (uint8_t)value_of(&z->copy[0], FILE_KEY)};
    /* Without a loss at the source, a point must be whole without any check. */
    p->has_loss = z->has_lost && value_of(&z->copy[p->root % 2], p->root) != 1 && mistake != NO_LOSS_CHECK;
    z->is_wrong =
        p->root < acked || z->run.listed < p->root || memchr(z->history + since, p->file, z->newest + 1u - (unsigned)since) == NULL;
    z->run = (struct run){0};
}

static bool take_step(void *state, int, int)
{
    static const uint8_t copy_first[] = {BEGIN, LENGTH_0, LENGTH_1, PIN, PIN_FIRST, FETCH_0, FETCH_1, VERIFY, POINT},
                         list_first[] = {BEGIN, PIN_FIRST, PIN, LENGTH_0, LENGTH_1, FETCH_0, FETCH_1, VERIFY, POINT};
    struct state *z = state;
    int n = z->run.step++, step = mistake == COPY_BEFORE_PIN ? copy_first[n] : mistake == FIRST_PARTITION_FIRST ? list_first[n] : n;

    if (step == BEGIN) {
        z->run.acked = z->acked;
        z->run.newest = z->newest;
        return spend(&z->runs_left);
    }
    if (step == PIN)
        pin(z);
    else if (step == PIN_FIRST)
        z->run.listed = z->acked;
    else if (step == LENGTH_0 || step == LENGTH_1)
        read_length(z, step - LENGTH_0);
    else if (step == FETCH_0 || step == FETCH_1)
        fetch(z, step - FETCH_0);
    else if (step == POINT)
        write_point(z);
    else if (z->pin != z->run.root && mistake != NO_PIN_CHECK &&
             (mistake != NO_PIN_IF_UNCHANGED || z->run.root != z->points[z->point_count - 1].root))
        z->run = (struct run){0};
    return true;
}

static bool is_last_of_key(const struct log *l, int row, int end)
{
    return row < end && memchr(l->key + row + 1, l->key[row], (size_t)(end - row - 1)) == NULL;
}

static bool is_needed(const struct state *z, int v, int row, const struct log *kept)
{
    const struct log *l = &z->copy[v];

    if (l->value[row] == TOMBSTONE)
        return value_of(kept, l->key[row]) != TOMBSTONE && mistake != DROP_TOMBSTONES;
    for (int i = mistake == COMPACT_TO_NEWEST ? z->point_count - 1 : 0; i < z->point_count; i++)
        if (is_last_of_key(l, row, z->points[i].rows[v]))
            return true;
    return is_last_of_key(l, row, l->count) && mistake != COMPACT_TO_POINTS;
}

static void compact(struct state *z, int v)
{
    struct log kept = {0};
    uint8_t lengths[ROWS + 1] = {0};

    for (int row = 0; row < z->copy[v].count; row++) {
        if (is_needed(z, v, row, &kept))
            append_rows(&kept, &z->copy[v], row, row + 1);
        lengths[row + 1] = kept.count;
    }
    for (int i = 0; i < z->point_count; i++)
        z->points[i].rows[v] = lengths[z->points[i].rows[v]];
    z->copy[v] = kept;
}

/* Returns -1 if there is none. */
static int last_whole_point(const struct state *z)
{
    int i = z->point_count - 1;

    while (i >= 0 && z->points[i].has_loss)
        i--;
    return i;
}

/* The newest point stays, so with its index this only compacts. */
static bool expire_and_compact(void *state, int, int index)
{
    struct state *z = state;

    if (z->run.step != BEGIN || index >= z->point_count)
        return false;
    if (index < z->point_count - 1 && (index != last_whole_point(z) || mistake == EXPIRE_LAST_WHOLE)) {
        z->point_count--;
        memmove(z->points + index, z->points + index + 1, (size_t)(z->point_count - index) * sizeof *z->points);
        z->points[z->point_count] = (struct point){0};
    }
    for (int v = 0; v < VOLUMES; v++)
        compact(z, v);
    return true;
}

/* ---- the rules ---- */

/* The promoted site takes a write, and the first one returns. */
static bool differs_after_failback(const struct state *z, struct log promoted)
{
    struct log back = z->logs[0];

    append(&promoted, OTHER_KEY, 1);
    if (mistake == FAILBACK_BY_LENGTH)
        append_rows(&back, &promoted, back.count, ROWS);
    else
        follow(&back, &promoted, AS_IT_IS);
    for (int key = 0; key < KEYS; key++)
        if (value_of(&back, key) != value_of(&promoted, key))
            return true;
    return false;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    const struct point *newest = &z->points[z->point_count - 1];

    for (const struct point *p = z->points; p <= newest; p++) {
        struct log first = at_point(z, p, 0), of_root = at_point(z, p, p->root % 2);

        if ((!p->has_loss && value_of(&of_root, p->root) != 1) || value_of(&first, FILE_KEY) != p->file)
            return true;
    }
    return z->is_wrong || last_whole_point(z) < 0 ||
           (mistake == PROMOTE_WHOLE && !z->has_lost && value_of(&z->copy[newest->root % 2], newest->root) != 1) ||
           differs_after_failback(z, at_point(z, newest, 0));
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    append(&z->logs[0], 0, 1);
    append(&z->logs[0], FILE_KEY, 1);
    z->copy[0] = z->logs[0];
    memcpy(z->cursor, first_cursors, sizeof z->cursor);
    z->history[0] = 1;
    z->points[z->point_count++] = (struct point){.rows = {2, 0}, .root = 0, .file = 1};
    z->changes_left = wide ? CHANGES_MAX : 2;
    z->faults_left = wide ? 2 : 1;
    z->runs_left = 2;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"has a write to the journal (0), or a write (1) or a delete (2) of the file:", 3, change},
        {"takes a checkpoint", 1, checkpoint},
        {"deletes and punches needle", CHANGES_MAX + 1, delete_needle},
        {"vacuums volume", VOLUMES, vacuum},
        {"loses a replica of volume 0 (0), the pin (1), or the mirror's process (2):", 3, fail},
        {"takes the next step of a run", 1, take_step},
        {"loses the needle of its checkpoint", 1, lose_needle},
        {"compacts after the expiry of point", POINTS, expire_and_compact},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), 1, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
