/* A journal (gateway/DESIGN.md): appends, takeovers, checkpoints and garbage of up to three successive holders, the nodes.
 *
 * Claims: what a client was told survives every takeover, and no two holders report conflicting histories.  Replay yields a prefix.
 * Nothing that the checkpoint or a pin uses is deleted or may vanish.  Every needle is open, used or dead.  From any state of two
 * holders, a third gets to serve and reclaims all garbage.
 *
 * A write that no volume has acknowledged is uncertain: each read may or may not find it.  That stands for late, partial and
 * rolled-back writes.  A holder may stop for any time between two moves, so a crash needs no move of its own, and a deposed holder
 * may continue after the next TAKE.  lease.c shows that its lease has ended by then.  The model assumes that an acknowledged needle
 * stays readable, and that a write arrives within a day or never. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { HOLDERS = 3, LENGTH = 3, NOBODY = 7 };

/* A set of needle ids is a uint32_t.  Each holder has three record ids in each of two ranges, and two blob ids. */
#define RECORD(p, range, n) (UINT32_C(1) << ((p) * 8 + (range) * LENGTH + (n) - 1))
#define RANGE(p, range)     (UINT32_C(7) << ((p) * 8 + (range) * LENGTH))
#define BLOB(p, k)          (UINT32_C(1) << ((p) * 8 + 6 + (k)))
#define BLOBS(p)            (BLOB(p, 0) | BLOB(p, 1))
#define ALL_OF(p)           (UINT32_C(255) << (p) * 8)

enum mistake {
    LEASE_BEFORE_WRITE,
    ACK_OUT_OF_ORDER,
    READ_WITHOUT_LEASE,
    READ_PENDING,
    RANGE_BEFORE_COMMIT,
    ERROR_IS_ABSENCE,
    SKIP_GAP,
    TAIL_IN_PLACE,
    TRUST_MARK,
    SERVE_BEFORE_COMMIT,
    STANDBY_KEEPS_TAIL,
    STANDBY_KNOWS_END,
    ROOT_BEFORE_BLOBS,
    COMMIT_UNFENCED,
    COMMIT_BY_EPOCH,
    TIMEOUT_IS_REJECTION,
    DELETE_BEFORE_COMMIT,
    PIN_IGNORED,
    BLOBS_UNLISTED,
    DELETE_ONCE,
    RECOVER_TRUSTS_LOG,
    NONE,
};
static const struct trial trials[] = {
    [LEASE_BEFORE_WRITE] = {.name = "lease_before_write"},     /* the lease is checked at the sending of a record only */
    [ACK_OUT_OF_ORDER] = {.name = "ack_out_of_order"},         /* a record is acknowledged before earlier ones are stored */
    [READ_WITHOUT_LEASE] = {.name = "read_without_lease"},     /* a holder serves reads without a lease */
    [READ_PENDING] = {.name = "read_pending"},                 /* reads see records that are not stored yet */
    [RANGE_BEFORE_COMMIT] = {.name = "range_before_commit"},   /* a range is used before the root that lists it is committed */
    [ERROR_IS_ABSENCE] = {.name = "error_is_absence"},         /* a volume that does not respond is assumed to lack the record */
    [SKIP_GAP] = {.name = "skip_gap"},                         /* replay continues after a missing record */
    [TAIL_IN_PLACE] = {.name = "tail_in_place"},               /* a successor uses the tail's records where it found them */
    [TRUST_MARK] = {.name = "trust_mark"},                     /* it does so for those that later records mark as stored */
    [SERVE_BEFORE_COMMIT] = {.name = "serve_before_commit"},   /* a successor serves reads before its checkpoint is committed */
    [STANDBY_KEEPS_TAIL] = {.name = "standby_keeps_tail"},     /* a standby keeps replayed records when the root changes */
    [STANDBY_KNOWS_END] = {.name = "standby_knows_end"},       /* a standby trusts an absence that it saw before its TAKE */
    [ROOT_BEFORE_BLOBS] = {.name = "root_before_blobs"},       /* a root is written before its blobs are stored */
    [COMMIT_UNFENCED] = {.name = "commit_unfenced"},           /* COMMIT checks neither epoch nor version */
    [COMMIT_BY_EPOCH] = {.name = "commit_by_epoch"},           /* COMMIT checks only the epoch, so a delayed duplicate applies */
    [TIMEOUT_IS_REJECTION] = {.name = "timeout_is_rejection"}, /* the holder deletes its new blob when a COMMIT times out */
    [DELETE_BEFORE_COMMIT] = {.name = "delete_before_commit"}, /* what a root calls dead is deleted before its COMMIT */
    [PIN_IGNORED] = {.name = "pin_ignored"},                   /* dead needles are deleted although a pin holds them */
    [BLOBS_UNLISTED] = {.name = "blobs_unlisted"},             /* a successor writes blobs under ids that no root lists */
    [DELETE_ONCE] = {.name = "delete_once"},                   /* ids of unknown outcome are deleted once and forgotten */
    [RECOVER_TRUSTS_LOG] = {.name = "recover_trusts_log"},     /* after -recover a register is trusted, although it may be stale */
    /* The rules, within each of these bounds. */
    [NONE] = {.name = "three records", .holds = true},
    {.name = "two checkpoints", .holds = true},
    {.name = "a pin, a rebuild and a standby", .holds = true, .wide_only = true},
    {.name = "a pin, a rebuild and two checkpoints", .holds = true},
    {.name = "a pin and a tool", .holds = true},
    {.name = "three holders and a checkpoint", .holds = true},
    {.name = "three holders and a retry", .holds = true},
    {.name = "three holders and two rebuilds", .holds = true, .wide_only = true},
    {.name = "three holders, a retry and a checkpoint", .holds = true, .wide_only = true},
    {.name = "three records, two checkpoints and a rebuild", .holds = true, .wide_only = true},
    {0},
};
static enum mistake mistake;

/* `checkpoints` excludes the one that each takeover writes. */
static const struct bounds {
    uint8_t holders, records, retries, checkpoints, pins, rebuilds, standby, tool;
} bounds_of_trial[sizeof trials / sizeof trials[0]] = {
    [STANDBY_KEEPS_TAIL] = {3, 2, 0, 0, 0, 0, 1, 0},
    [STANDBY_KNOWS_END] = {3, 2, 0, 0, 0, 0, 1, 0},
    [PIN_IGNORED] = {2, 2, 1, 1, 1, 0, 0, 0},
    [RECOVER_TRUSTS_LOG] = {2, 2, 1, 1, 0, 1, 0, 0},
    [NONE] = {2, 3, 1, 1, 0, 0, 0, 0},
    {2, 2, 1, 2, 0, 0, 0, 0},
    {2, 2, 1, 1, 1, 1, 1, 0},
    {2, 2, 0, 2, 1, 1, 0, 0},
    {2, 2, 1, 1, 1, 0, 0, 1},
    {3, 2, 0, 1, 0, 1, 1, 0},
    {3, 2, 1, 0, 0, 0, 1, 0},
    {3, 3, 0, 0, 0, 2, 1, 0},
    {3, 2, 1, 1, 0, 0, 0, 0},
    {2, 3, 1, 2, 0, 1, 0, 0},
}, default_bounds = {2, 2, 1, 1, 0, 0, 0, 0};
static const struct bounds *bounds;

struct root {
    uint32_t open, used, dead, pinned;
    uint32_t doubtful; /* dead, but a write may still arrive */
    uint8_t epoch, version, history;
    uint8_t writer; /* the holder whose record ranges are open */
};

enum phase { STANDBY, REPLAY, RESERVE, FIRST_CHECKPOINT, SERVE, ENDED, TOOL, TOOL_COMMITTED };
enum stage { IDLE, ROOT_WRITTEN, ROOT_COMMITTED };
enum blob { NO_BLOB, BLOB_SENT, BLOB_STORED };
enum pin_change { PIN_UNCHANGED, PIN_SET, PIN_DROPPED };

struct holder {
    struct root base, next; /* the last root that it knows to be committed, and the one in flight */
    uint32_t sent, stored, deleted, found;
    uint8_t phase, stage, blob, history, acked, probed, blobs;
    uint8_t covered; /* the last record of the checkpoint in progress */
    uint8_t mark, unused[3];
};

struct state {
    struct root root, before; /* the register; `before` only for the mistakes that need it */
    struct holder h[HOLDERS];
    uint32_t durable, uncertain;
    uint8_t holder, takes;
    uint8_t told;              /* the longest history that a client has seen */
    uint8_t wrote[HOLDERS];    /* the history of each writer, for the checks */
    uint8_t marks[LENGTH + 1]; /* only for TRUST_MARK */
    uint8_t records, retries, checkpoints, pins, rebuilds;
    uint8_t violated;
};

/* A history names the writer of each record, in two bits. */
static int length(uint8_t history) { return history >= 16 ? 3 : history >= 4 ? 2 : history != 0; }
static uint8_t prefix(uint8_t history, int n) { return (uint8_t)(history & ((1 << 2 * n) - 1)); }
static uint8_t extend(uint8_t history, int p) { return (uint8_t)(history | (p + 1) << 2 * length(history)); }
static bool is_prefix(uint8_t a, uint8_t b) { return prefix(b, length(a)) == a; }
static uint32_t attempts(int p, int n) { return RECORD(p, 0, n) | RECORD(p, 1, n); }

static void tell_client(struct state *z, uint8_t history)
{
    z->violated |= !is_prefix(z->told, history);
    z->told = history;
}

static int stored_up_to(const struct holder *a, int p)
{
    int n = a->acked;

    while (n < length(a->history) && (a->stored & attempts(p, n + 1)))
        n++;
    return n;
}

/* ---- writing and reading ---- */

static void send_needle(struct state *z, struct holder *a, uint32_t id)
{
    a->sent |= id;
    z->uncertain |= id;
}

static void store(struct state *z, struct holder *a, uint32_t id)
{
    a->stored |= id;
    z->uncertain &= ~id;
    z->durable |= id;
}

static bool append(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    int n = length(a->history) + 1;

    if (a->phase != SERVE || z->records == bounds->records || n > LENGTH || (mistake == LEASE_BEFORE_WRITE && z->holder != p))
        return false;
    z->records++;
    if (mistake == TRUST_MARK)
        z->marks[n] = (uint8_t)stored_up_to(a, p);
    z->wrote[p] = a->history = extend(a->history, p);
    send_needle(z, a, RECORD(p, 0, n));
    return true;
}

static bool retry(void *state, int p, int k)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    uint32_t id = RECORD(p, 1, k + 1), usable = a->base.open | (mistake == RANGE_BEFORE_COMMIT ? a->next.open : 0);

    if (a->phase != SERVE || z->retries == bounds->retries || !(usable & id) ||
        (a->sent & attempts(p, k + 1)) != RECORD(p, 0, k + 1) || (a->stored & attempts(p, k + 1)))
        return false;
    z->retries++;
    send_needle(z, a, id);
    return true;
}

static bool store_record(void *state, int p, int k)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    uint32_t id = a->sent & RECORD(p, 1, k + 1) ? RECORD(p, 1, k + 1) : RECORD(p, 0, k + 1);

    if (a->phase != SERVE || !(a->sent & id) || (a->stored & id))
        return false;
    store(z, a, id);
    return true;
}

static bool acknowledge(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    int n = stored_up_to(a, p), last = length(a->history);

    if (mistake == ACK_OUT_OF_ORDER && last > 0 && (a->stored & attempts(p, last)))
        n = last;
    if (a->phase != SERVE || n == a->acked || (z->holder != p && mistake != LEASE_BEFORE_WRITE))
        return false;
    a->acked = (uint8_t)n;
    tell_client(z, prefix(a->history, n));
    return true;
}

static bool serve_read(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    bool early = mistake == SERVE_BEFORE_COMMIT && a->phase == RESERVE;

    if ((a->phase != SERVE && !early) || (z->holder != p && mistake != READ_WITHOUT_LEASE))
        return false;
    tell_client(z, early || mistake == READ_PENDING ? a->history : prefix(a->history, a->acked));
    return true;
}

/* ---- taking over ---- */

static void load(struct state *z, struct holder *a)
{
    bool keeps = mistake == STANDBY_KEEPS_TAIL && length(a->history) > length(z->root.history);

    if (memcmp(&a->base, &z->root, sizeof a->base) != 0 && !keeps) {
        a->history = z->root.history;
        a->found = a->mark = a->probed = 0;
    }
    a->base = z->root;
}

static bool follow(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (!bounds->standby || a->phase != STANDBY || p != bounds->holders - 1)
        return false;
    load(z, a);
    return true;
}

static bool take(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (p != z->takes || p == bounds->holders)
        return false;
    z->takes++;
    z->holder = (uint8_t)p;
    load(z, a);
    if (mistake != STANDBY_KNOWS_END)
        a->probed = 0;
    a->phase = REPLAY;
    return true;
}

/* A tool does not read the tail.  It deletes garbage, and commits a root that keeps the checkpoint and the record ranges. */
static bool act_as_tool(void *state, int p, int)
{
    struct holder *a = &((struct state *)state)->h[p];

    if (!bounds->tool || a->phase != REPLAY || a->probed != 0 || a->history != a->base.history)
        return false;
    a->phase = TOOL;
    return true;
}

/* Asks the next range for the next record. */
static bool probe(void *state, int p, int finds)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    int w = a->base.writer, n = length(a->history) + 1 + a->probed / 2;
    int ranges = mistake == SKIP_GAP ? 4 : 2;

    if ((a->phase != REPLAY && a->phase != STANDBY) || a->base.version == 0)
        return false;
    if (a->probed == ranges || n > LENGTH) {
        if (a->phase == STANDBY || finds)
            return false;
        a->probed = 0;
        a->phase = mistake == BLOBS_UNLISTED ? FIRST_CHECKPOINT : RESERVE;
        return true;
    }
    uint32_t id = RECORD(w, a->probed % 2, n) & a->base.open;
    if (!finds) {
        a->probed++;
        return !(z->durable & id) || mistake == ERROR_IS_ABSENCE;
    }
    if (!((z->durable | z->uncertain) & id))
        return false;
    a->history = extend(a->history, w);
    z->violated |= a->history != prefix(z->wrote[w], n);
    a->probed = 0;
    if (mistake == TAIL_IN_PLACE || mistake == TRUST_MARK) {
        a->found |= id;
        a->mark = mistake == TRUST_MARK ? z->marks[n] : (uint8_t)n;
    }
    return true;
}

/* ---- roots ---- */

static void begin_root(struct holder *a, int p)
{
    a->next = a->base;
    a->next.epoch = (uint8_t)(p + 1);
    a->next.version++;
    a->next.dead &= ~a->deleted;
    a->next.doubtful &= ~a->deleted;
    a->deleted = 0;
    a->stage = ROOT_WRITTEN;
}

/* The same checkpoint with more ids: for a successor's blobs, or a second range for records.  The first root of a successor or a
 * tool also makes the earlier blob ids dead, and may drop the pin. */
static bool reserve(void *state, int p, int drops_pin)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    uint32_t more = a->phase == TOOL ? 0 : a->phase == RESERVE ? BLOBS(p) : RANGE(p, 1);
    uint32_t earlier_blobs = a->base.open & (BLOBS(0) | BLOBS(1)) & ~BLOBS(p);

    if (a->stage != IDLE || (a->phase != RESERVE && a->phase != TOOL && (a->phase != SERVE || drops_pin)))
        return false;
    if (a->phase == SERVE && (z->retries == bounds->retries || (a->base.open & more) || length(a->base.history) == LENGTH))
        return false;
    for (int n = 1; n <= length(a->base.history); n++)
        more &= ~attempts(p, n);
    begin_root(a, p);
    a->next.open = (a->next.open | more) & ~earlier_blobs;
    a->next.dead |= earlier_blobs;
    a->next.doubtful |= earlier_blobs;
    a->next.pinned = drops_pin ? 0 : a->next.pinned;
    return true;
}

static bool send_blob(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (a->stage != IDLE || a->blob != NO_BLOB || a->blobs == 2 ||
        (a->phase != FIRST_CHECKPOINT && (a->phase != SERVE || z->checkpoints == bounds->checkpoints)))
        return false;
    if (a->phase == SERVE)
        z->checkpoints++;
    a->covered = (uint8_t)(a->phase == SERVE ? stored_up_to(a, p) : length(a->history));
    send_needle(z, a, BLOB(p, a->blobs++));
    a->blob = BLOB_SENT;
    return true;
}

static bool store_blob(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (a->blob != BLOB_SENT)
        return false;
    store(z, a, BLOB(p, a->blobs - 1));
    a->blob = BLOB_STORED;
    return true;
}

/* The new blob replaces all that was used; the holder's own last record stays in place, as a large one does. */
static bool write_root(void *state, int p, int pin)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    struct root *r = &a->next;
    uint32_t closed = 0, keeps = 0;

    if (a->stage != IDLE || (a->blob != BLOB_STORED && (a->blob != BLOB_SENT || mistake != ROOT_BEFORE_BLOBS)) ||
        (pin == PIN_SET && z->pins == bounds->pins) || (pin == PIN_DROPPED && a->base.pinned == 0))
        return false;
    begin_root(a, p);
    for (int n = 1; n <= a->covered; n++)
        closed |= attempts(p, n);
    if (a->phase == FIRST_CHECKPOINT) {
        for (int n = 1; n <= a->mark; n++)
            keeps |= a->found & attempts(r->writer, n);
        r->dead |= r->open & ~ALL_OF(p) & ~keeps;
        r->doubtful |= r->open & ~ALL_OF(p) & ~keeps;
        r->open = RANGE(p, 0) | BLOBS(p);
        r->writer = (uint8_t)p;
    } else {
        keeps = a->covered > 0 ? a->stored & attempts(p, a->covered) & (r->open | r->used) : 0;
        r->dead |= r->open & closed & a->sent & ~keeps;
        r->doubtful |= r->open & closed & a->sent & ~a->stored;
    }
    r->dead |= r->used & ~keeps;
    r->used = keeps | BLOB(p, a->blobs - 1);
    r->open &= ~closed & ~r->used;
    r->history = prefix(a->history, a->covered);
    r->pinned = pin == PIN_SET ? r->used : pin == PIN_DROPPED ? 0 : r->pinned;
    if (pin == PIN_SET)
        z->pins++;
    a->covered = 0;
    a->blob = NO_BLOB;
    return true;
}

static bool commit(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (a->stage != ROOT_WRITTEN || (mistake != COMMIT_UNFENCED && (z->holder != p || z->root.version + 1 != a->next.version)))
        return false;
    if (mistake == COMMIT_BY_EPOCH || mistake == RECOVER_TRUSTS_LOG)
        z->before = z->root;
    z->root = a->next;
    a->stage = ROOT_COMMITTED;
    return true;
}

static bool commit_again(void *state, int p, int)
{
    struct state *z = state;

    if (mistake != COMMIT_BY_EPOCH || z->holder != p || z->before.epoch != p + 1 || z->before.version == 1)
        return false;
    z->root = z->before;
    return true;
}

static bool learn_of_commit(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (a->stage != ROOT_COMMITTED)
        return false;
    a->base = a->next;
    memset(&a->next, 0, sizeof a->next);
    a->stage = IDLE;
    if (a->phase == FIRST_CHECKPOINT)
        a->acked = (uint8_t)length(a->history);
    if (a->phase != SERVE)
        a->phase++;
    return true;
}

static bool give_up_commit(void *state, int p, int)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (mistake != TIMEOUT_IS_REJECTION || a->stage == IDLE)
        return false;
    z->durable &= ~(a->next.used & ~a->base.used & BLOBS(p));
    return true;
}

/* ---- garbage ---- */

/* Needs no lease.  A day later, earlier holders have ended and their writes have arrived or never will. */
static bool collect_garbage(void *state, int p, int day_later)
{
    struct state *z = state;
    struct holder *a = &z->h[p];
    const struct root *r = mistake == DELETE_BEFORE_COMMIT && a->stage == ROOT_WRITTEN ? &a->next : &a->base;
    uint32_t due = r->dead & ~(mistake == PIN_IGNORED ? 0 : r->pinned);

    if (a->phase == STANDBY || a->phase == REPLAY || due == 0)
        return false;
    if (day_later && (!(due & r->doubtful) || mistake == DELETE_ONCE))
        return false;
    z->durable &= ~due;
    if (day_later) {
        z->uncertain &= ~due;
        for (int q = 0; q < p; q++)
            z->h[q] = (struct holder){.phase = ENDED};
    }
    a->deleted |= day_later || mistake == DELETE_ONCE ? due : due & ~r->doubtful;
    return true;
}

/* The masters' state is lost.  The rebuild takes the highest root that it finds: the committed one, or p's, which is not. */
static bool rebuild(void *state, int p, int finds)
{
    struct state *z = state;
    struct holder *a = &z->h[p];

    if (z->rebuilds == bounds->rebuilds || (finds ? a->stage != ROOT_WRITTEN || a->next.epoch < z->root.epoch : p != 0))
        return false;
    z->rebuilds++;
    z->holder = NOBODY;
    if (finds)
        z->root = a->next;
    else if (mistake == RECOVER_TRUSTS_LOG && z->before.version != 0)
        z->root = z->before;
    return true;
}

/* ---- the claims ---- */

static bool commit_root(struct state *z, int p) { return commit(z, p, 0) && learn_of_commit(z, p, 0); }

/* A third holder, left alone, takes over and leaves nothing but its own checkpoint. */
static bool successor_fails(struct state z)
{
    const int p = HOLDERS - 1;
    struct holder *a = &z.h[p];

    z.holder = (uint8_t)p;
    load(&z, a);
    a->phase = REPLAY;
    while (a->phase == REPLAY) {
        struct holder before = *a;

        if (!probe(&z, p, false)) {
            *a = before;
            probe(&z, p, true);
        }
    }
    if (!reserve(&z, p, 0) || !commit_root(&z, p) || !send_blob(&z, p, 0) || !store_blob(&z, p, 0) ||
        !write_root(&z, p, a->base.pinned != 0 ? PIN_DROPPED : PIN_UNCHANGED) || !commit_root(&z, p))
        return true;
    collect_garbage(&z, p, false);
    collect_garbage(&z, p, true);
    return !serve_read(&z, p, 0) || z.violated || z.durable != BLOB(p, 0) || z.uncertain != 0;
}

static bool broken(const void *state)
{
    const struct state *z = state;
    const struct root *r = &z->root;
    /* Several mistakes leak a needle before they lose one, and the loss is the more telling trace. */
    bool looks_for_leaks = mistake == NONE || mistake == BLOBS_UNLISTED || mistake == DELETE_ONCE;
    uint8_t certain = r->history;

    while (length(certain) < LENGTH && (z->durable & r->open & attempts(r->writer, length(certain) + 1)))
        certain = extend(certain, r->writer);
    if (z->violated || !is_prefix(z->told, certain) || ((r->used | r->pinned) & ~z->durable))
        return true;
    if (looks_for_leaks && ((z->durable | z->uncertain) & ~(r->open | r->used | r->dead)))
        return true;
    if (r->open & (RECORD(r->writer, 0, 1) - 1)) /* ids of an earlier epoch would never be reclaimed */
        return true;
    return mistake == NONE && bounds->holders < HOLDERS && successor_fails(*z);
}

static void begin(void *state, int chosen, bool)
{
    struct state *z = state;

    mistake = chosen < NONE ? (enum mistake)chosen : NONE;
    bounds = bounds_of_trial[chosen].holders != 0 ? &bounds_of_trial[chosen] : &default_bounds;
    z->root = z->h[0].base = (struct root){.open = RANGE(0, 0) | BLOBS(0), .epoch = 1, .version = 1};
    z->h[0].phase = SERVE;
    z->takes = 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"sends its next record", 1, append},
        {"sends to a second range the record with index", LENGTH, retry},
        {"learns that a volume has stored the record with index", LENGTH, store_record},
        {"acknowledges", 1, acknowledge},
        {"serves a read", 1, serve_read},
        {"loads the root as a standby", 1, follow},
        {"takes the journal", 1, take},
        {"acts as a tool", 1, act_as_tool},
        {"asks a range for the next record; 1 if it is found:", 2, probe},
        {"writes a root with more ids; 1 if it drops the pin:", 2, reserve},
        {"sends the blob of a checkpoint", 1, send_blob},
        {"learns that the blob is stored", 1, store_blob},
        {"writes the checkpoint's root; 1 sets the pin, 2 drops it:", 3, write_root},
        {"has its COMMIT applied", 1, commit},
        {"has an earlier COMMIT applied again", 1, commit_again},
        {"learns of its COMMIT", 1, learn_of_commit},
        {"gives its COMMIT up", 1, give_up_commit},
        {"deletes dead needles; 1 if a day later:", 2, collect_garbage},
        {"sees the registers rebuilt; 1 if from its uncommitted root:", 2, rebuild},
        {0},
    };

    return explore_main(&(struct model){sizeof(struct state), HOLDERS, moves, trials, begin, broken, NULL, NULL}, argc, argv);
}
