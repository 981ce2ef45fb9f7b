/* Decides when the batches of writes in a data directory are flushed.  On a disk whose flushes seek, written batches wait, and are
 * then flushed together.  That wait is a *round*, and the batches are its *members*.  There are two *kinds* of round, for small and
 * for large writes; flush_round.h has the rules.  A *writer* here is a client that sends its next write once the last one is
 * answered.
 *
 * A round has no state of its own: it consists of the batches of its kind that wait for a flush.  round_of() sums them up whenever
 * the question arises, and round_end_ns() applies the rules to that sum. */
#include "volume/engine/append/flush_round.h"

#include "net/sys/clock.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/read/volume_read.h"

/* A round waits for the next writer for a *pause*: this fraction (1/n) of the time of a flush, and at most PAUSE_MAX_NS.  If no
 * writer comes, only that time is lost. */
#define PAUSE_PART       4u
#define PAUSE_MAX_NS     (10 * NS_PER_MS)
/* The assumed time to write one byte: 250 MB/s, as for a small array of hard disks. */
#define DISK_NS_PER_BYTE 4u
/* How long after a flush the writers that it answered are expected to send their next writes.  Replicas end their flushes at
 * different times, so a writer may need much longer than a pause.  A write that comes even later is taken to be unrelated. */
#define EXPECTED_FOR_NS  NS_PER_S

/* How long a written batch may wait for its flush.  A small write is promised a delay of at most 10 ms, which includes waking the
 * thread that flushes.  A large round of this length spends about a tenth of its time on the flush, so a longer one gains
 * little. */
static const uint64_t wait_max_ns[ROUND_KINDS] = {[ROUND_SMALL] = 8 * NS_PER_MS, [ROUND_LARGE] = 250 * NS_PER_MS};

static enum round_kind kind_of(const struct needle_write *w)
{
    return !w->is_delete && needle_read_is_large(w->meta.body_bytes) ? ROUND_LARGE : ROUND_SMALL;
}

/* ---- writers ---- */

/* Returns whether the write came from a client.  The records of a repair did not, and no round waits for the next ones. */
static bool has_writer(const struct needle_write *w)
{
    return w->merged == NULL;
}

void flush_round_arrived(struct flush_rounds *r, const struct needle_write *w)
{
    struct round_writers *writers = &r->writers[kind_of(w)];

    if (writers->expected == 0 || !has_writer(w))
        return;
    writers->expected--;
    if (w->queued_ns > writers->answered_ns + EXPECTED_FOR_NS)
        writers->expected = 0;
}

void flush_round_expect_nobody(struct flush_rounds *r)
{
    for (enum round_kind kind = 0; kind < ROUND_KINDS; kind++)
        r->writers[kind].expected = 0;
}

/* ---- batches ---- */

void flush_round_add(struct flush_rounds *r, struct append_batch *b)
{
    b->round = (struct round_member){.is_member = true, .kind = ROUND_LARGE, .next = r->members};
    r->members = b;
    for (uint32_t i = 0; i < b->count; i++)
        if (kind_of(b->records[i].w) == ROUND_SMALL)
            b->round.kind = ROUND_SMALL;
}

/* Returns whether the volume's queue has nothing but large writes, or is empty. */
static bool only_large_writes_wait(const struct volume *v)
{
    for (struct writer_cmd *cmd = v->appends.head; cmd != NULL; cmd = cmd->next)
        if (cmd->run != append_queue_run_write || kind_of(needle_write_of(cmd)) != ROUND_LARGE)
            return false;
    return true;
}

bool flush_round_pauses(const struct flush_rounds *r, const struct append_batch *b)
{
    if (r->pausing_flushes == 0 || !b->round.is_member || !b->sync)
        return false;
    return b->round.kind == ROUND_LARGE && only_large_writes_wait(b->volume);
}

/* Returns the time by which the member's flush must begin if further_bytes are written behind it.  Those bytes make the flush
 * longer, so the deadline of a small write becomes earlier by the time that they take. */
static uint64_t deadline_with(const struct round_member *m, uint64_t further_bytes)
{
    uint64_t longer_ns = m->kind == ROUND_SMALL ? further_bytes * DISK_NS_PER_BYTE : 0;

    return m->deadline_ns - min_u64(m->deadline_ns, longer_ns);
}

void flush_round_written(struct append_batch *b, struct append_batch *ahead, uint64_t now_ns)
{
    b->round.began_ns = b->round.wrote_ns = now_ns;
    b->round.deadline_ns = now_ns + wait_max_ns[b->round.kind];
    if (ahead == NULL)
        return;
    struct round_member *m = &ahead->round;

    m->wrote_ns = now_ns;
    m->deadline_ns = min_u64(deadline_with(m, b->end_pos - b->start_pos), b->round.deadline_ns);
    if (b->round.kind == ROUND_SMALL)
        m->kind = ROUND_SMALL;
}

/* Returns whether b is written and is the first batch of its volume, so that only the round keeps it from being flushed. */
static bool is_waiting(const struct append_batch *b)
{
    return b->state == APPEND_WRITTEN && b == b->volume->appends.flights[0];
}

bool flush_round_admits(const struct append_batch *first, uint64_t now_ns)
{
    return first->round.is_member && is_waiting(first) &&
           now_ns < deadline_with(&first->round, first->volume->appends.arrived_bytes);
}

void flush_round_close(struct append_batch *first)
{
    first->round.deadline_ns = 0;
}

void flush_round_flushed(struct flush_rounds *r, const struct append_batch *b, uint64_t now_ns)
{
    r->pausing_flushes -= b->round.pauses_writes;
    for (uint32_t i = 0; i < b->count; i++) {
        const struct needle_write *w = b->records[i].w;
        struct round_writers *writers = &r->writers[kind_of(w)];

        if (!has_writer(w))
            continue;
        writers->expected++;
        writers->flush_ns = b->round.flush_ns;
        writers->answered_ns = now_ns;
    }
}

void flush_round_remove(struct flush_rounds *r, struct append_batch *b)
{
    struct append_batch **link = &r->members;

    while (*link != b)
        link = &(*link)->round.next;
    *link = b->round.next;
}

/* ---- the end of a round ---- */

/* Returns whether the volume of a waiting batch has more to do, and cannot do it before the flush.  Such a batch is flushed at
 * once. */
static bool is_in_the_way(const struct append_batch *b)
{
    const struct volume_appends *a = &b->volume->appends;
    enum append_state last = a->flights[a->flight_count - 1]->state;

    if (b->round.deadline_ns == 0 || last == APPEND_DONE || last == APPEND_FAILED)
        return true;
    return last == APPEND_WRITTEN && a->head != NULL && !a->listed;
}

/* Returns whether the round should stay open because b will soon bring further writes into it.  That holds if b is still being
 * written and needs a flush, or if more writes are queued behind b.  It also holds if b's flush began together with one that has
 * just ended, because b's writers are then about to send their next writes. */
static bool makes_round_grow(const struct append_batch *b, const struct round_writers *writers)
{
    if (b->state == APPEND_WRITING)
        return b->sync;
    if (b->state == APPEND_SYNCING)
        return b->round.flush_ns == writers->flush_ns;
    return is_waiting(b) && b->volume->appends.head != NULL && !is_in_the_way(b);
}

/* Returns whether b counts in the round of that kind.  A batch with a small write also joins the round of a large batch that waits
 * ahead of it, because it would otherwise wait for that flush first. */
static bool joins(const struct append_batch *b, enum round_kind kind)
{
    const struct append_batch *first = b->volume->appends.flights[0];

    return b->round.kind == kind || (kind == ROUND_LARGE && is_waiting(first) && first->round.kind == kind);
}

/* The totals of the members of one kind that wait for a flush. */
struct round {
    uint32_t writes;
    uint64_t bytes;
    uint64_t queued_ns; /* when the earliest write from a client was queued */
    uint64_t began_ns, wrote_ns, deadline_ns;
    bool grows; /* further writes are about to join */
};

static struct round round_of(const struct flush_rounds *r, enum round_kind kind)
{
    struct round round = {.queued_ns = FLUSH_ROUND_NEVER, .began_ns = FLUSH_ROUND_NEVER, .deadline_ns = FLUSH_ROUND_NEVER};

    for (const struct append_batch *b = r->members; b != NULL; b = b->round.next) {
        if (!joins(b, kind))
            continue;
        round.grows |= makes_round_grow(b, &r->writers[kind]);
        if (!is_waiting(b) || b->round.deadline_ns == 0)
            continue;
        round.writes += b->count;
        round.bytes += b->end_pos - b->start_pos;
        if (has_writer(b->records[0].w))
            round.queued_ns = min_u64(round.queued_ns, b->records[0].w->queued_ns);
        round.began_ns = min_u64(round.began_ns, b->round.began_ns);
        round.wrote_ns = max_u64(round.wrote_ns, b->round.wrote_ns);
        round.deadline_ns = min_u64(round.deadline_ns, b->round.deadline_ns);
    }
    return round;
}

/* Returns when the round of that kind ends if nothing else happens: 0 for at once, or FLUSH_ROUND_NEVER if no batch waits. */
static uint64_t round_end_ns(const struct flush_rounds *r, enum round_kind kind)
{
    const struct round_writers *writers = &r->writers[kind];
    struct round round = round_of(r, kind);

    if (round.grows || round.writes == 0)
        return round.deadline_ns;
    if (writers->expected == 0)
        return 0;
    uint64_t flush_took_ns = writers->answered_ns - writers->flush_ns;
    uint64_t idle_since_ns = min_u64(round.wrote_ns, round.began_ns + round.bytes * DISK_NS_PER_BYTE);
    uint64_t end_ns = idle_since_ns + min_u64(flush_took_ns / PAUSE_PART, PAUSE_MAX_NS);
    bool came_during_flush = round.queued_ns < writers->answered_ns;
    bool has_large_writer = kind == ROUND_LARGE && round.queued_ns != FLUSH_ROUND_NEVER;
    bool awaits_most_writers = (has_large_writer || came_during_flush) && round.writes < writers->expected;

    if (awaits_most_writers)
        end_ns = max_u64(end_ns, writers->answered_ns + flush_took_ns);
    return min_u64(end_ns, round.deadline_ns);
}

uint32_t flush_round_take_due(struct flush_rounds *r, uint64_t now_ns, struct volume **due, uint64_t *next_ns)
{
    bool ends[ROUND_KINDS];
    uint32_t count = 0;

    *next_ns = FLUSH_ROUND_NEVER;
    for (enum round_kind kind = 0; kind < ROUND_KINDS; kind++) {
        uint64_t end_ns = round_end_ns(r, kind);

        ends[kind] = end_ns <= now_ns;
        if (ends[kind])
            r->writers[kind].expected = 0;
        else
            *next_ns = min_u64(*next_ns, end_ns);
    }
    for (struct append_batch *b = r->members; b != NULL; b = b->round.next) {
        if (!is_waiting(b) || !(ends[b->round.kind] || is_in_the_way(b)))
            continue;
        b->round.flush_ns = now_ns;
        b->round.pauses_writes = b->round.kind == ROUND_LARGE && ends[ROUND_LARGE];
        r->pausing_flushes += b->round.pauses_writes;
        due[count++] = b->volume;
    }
    return count;
}
