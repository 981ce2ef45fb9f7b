/* Reads a *range list*, which is one request for several short ranges of records (listed_reads.h). Reads wait in a queue for their
 * *turn* at the disk. A list takes only one turn in each data directory.
 *
 * The first uncached range of a directory is its *leader*. The leader takes a turn like a single read, and the other
 * ranges of that directory are chained to it and read in that turn. The list is done when the turns of all leaders have ended. */
#include "volume/engine/read/listed_reads.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/load/fair_queue.h"
#include "volume/engine/read/volume_read.h"

bool listed_reads_suit(const struct needle_read *r)
{
    const struct volume_gen *g = volume_gen_peek(r->volume);

    return collection_holds_journals(volume_role(r->volume)) && !volume_has_slow_reads(r->volume) && g != NULL &&
           !needle_map_may_block(g->map);
}

/* ---- a turn ---- */

uint64_t needle_read_list_cost(const struct needle_read *leader)
{
    uint64_t cost = 0;

    for (const struct listed_read *r = CONTAINER_OF(leader, const struct listed_read, read); r != NULL; r = r->next)
        cost += FAIR_SEEK_COST + r->read.range.bytes;
    return cost;
}

/* Reads all ranges of a leader's turn. The first pass makes the kernel fetch the chained ranges without waiting. The second pass
 * waits for each range if `effort` is RANGE_WAIT, and otherwise returns DFS_EAGAIN at the first that is not cached. */
int needle_read_list(struct needle_read *leader, enum range_effort effort)
{
    struct listed_read *first = CONTAINER_OF(leader, struct listed_read, read);
    int rc = 0;

    for (struct listed_read *r = first->next; r != NULL; r = r->next)
        if (r->rc == DFS_EAGAIN)
            r->rc = needle_read_range_into(&r->read, r->out, RANGE_ASK);
    for (struct listed_read *r = first; r != NULL; r = r->next) {
        if (r->rc == DFS_EAGAIN)
            r->rc = needle_read_range_into(&r->read, r->out, effort);
        if (r->rc == DFS_EAGAIN)
            return DFS_EAGAIN;
        if (r->rc == DFS_EIO)
            rc = DFS_EIO;
    }
    return rc;
}

/* ---- on the loop ---- */

static void end_turn(struct listed_reads *l)
{
    if (--l->turn_count == 0)
        l->done(l);
}

/* Ends the turn of a leader on the loop, and releases all ranges that were read in it. */
static void on_turn_done(struct needle_read *leader, int rc)
{
    struct listed_read *first = CONTAINER_OF(leader, struct listed_read, read);

    leader->done = NULL;
    for (struct listed_read *r = first; r != NULL; r = r->next) {
        if (rc == DFS_ECANCELLED)
            r->rc = rc;
        needle_read_release(&r->read);
    }
    end_turn(first->list);
}

static bool is_leading(const struct listed_read *r)
{
    return r->read.done != NULL;
}

/* Chains r to the leader of its data directory, or makes r that leader if there is none yet. */
static void join_turn(struct listed_reads *l, struct listed_read *r)
{
    for (struct listed_read *leader = l->v; leader < r; leader++) {
        if (is_leading(leader) && leader->read.volume->location == r->read.volume->location) {
            r->next = leader->next;
            leader->next = r;
            return;
        }
    }
    r->list = l;
    r->read.done = on_turn_done;
    r->read.is_download = true;
    l->turn_count++;
}

/* Starts a list: copies the cached ranges, and queues the others for the disk. The event loop copies only up to the first range
 * that misses the cache. Even a read that does not wait makes the kernel start a request when it misses, which is too slow for a
 * loop to do for a whole list. */
int listed_reads_start(struct listed_reads *l)
{
    for (struct listed_read *r = l->v; r < l->v + l->count; r++) {
        if (r->rc == 0)
            r->rc = needle_read_hold_listed(&r->read);
        if (r->rc == 0)
            r->rc = l->turn_count == 0 ? needle_read_range_into(&r->read, r->out, RANGE_CACHED) : DFS_EAGAIN;
        if (r->rc == DFS_EAGAIN && needle_read_would_pile_up(&r->read))
            r->rc = DFS_EUNAVAILABLE;
        if (r->rc == DFS_EAGAIN)
            join_turn(l, r);
        else
            needle_read_release(&r->read);
    }
    for (struct listed_read *r = l->v; r < l->v + l->count; r++)
        if (is_leading(r))
            needle_read_submit(&r->read, NEEDLE_READ_LIST);
    return l->turn_count > 0 ? DFS_EAGAIN : 0;
}

bool listed_reads_are_moving(const struct listed_reads *l, uint64_t since_ms)
{
    for (const struct listed_read *r = l->v; r < l->v + l->count; r++)
        if (is_leading(r) && !needle_read_is_moving(&r->read, since_ms))
            return false;
    return true;
}

void listed_reads_cancel(struct listed_reads *l)
{
    l->turn_count++; /* count one more turn, so that done() cannot run before the iteration below has ended */
    for (struct listed_read *r = l->v; r < l->v + l->count; r++)
        if (is_leading(r))
            needle_read_cancel(&r->read);
    end_turn(l);
}
