/* Finds a holder that responds to pings, but stores nothing.  Stalled calls alone do not show whose fault that is: the cause may be
 * one bucket, or the whole cluster.  So this gateway opens a session, which stores a record and is subject to no limit of a tenant,
 * both at the suspect and at another holder.  The suspect has failed if only the other holder succeeds, and does so promptly. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/pb/sets.pb-c.h"

#define CONTROL_MS 1000u /* if the other holder takes longer, the cluster is busy or has a fault of its own */
#define FAILED_S   5u    /* a journal leaves a volume server that has failed before then */
#define LIMIT_MS   30000u
#define PAUSE_MS   5000u /* between two checks, because each stores two records */

/* Whether the heartbeats say that this partition is open at that gateway, or at another one. */
static bool is_open_at(const struct partitions *p, uint32_t index, uint64_t holder)
{
    const struct member *m = members_find(p, holder);

    return m != NULL && member_holds(m, index);
}

static bool is_open_elsewhere(const struct partitions *p, uint32_t index, uint64_t holder)
{
    const struct placement *s = &p->placement;

    for (const struct known_member *k = s->members; k < s->members + s->member_count; k++)
        if (k->member.id != holder && member_holds(&k->member, index))
            return true;
    return p->all[index]->tenure == TENURE_HELD;
}

/* The best one is open and has no stalled calls, because it shows that the fault is not one partition's. */
static struct partition *choose_suspect(const struct partitions *p, uint64_t holder)
{
    struct partition *chosen = NULL;
    uint32_t best = 0;

    for (uint32_t i = 0; i < p->count; i++) {
        struct partition *part = p->all[i];

        if (part == NULL)
            continue;
        bool is_stalled = part->holder == holder && part->stalled_s > 0;
        uint32_t rank = is_open_at(p, i, holder) ? 3u - is_stalled : is_stalled;

        if (rank > best) {
            best = rank;
            chosen = part;
        }
    }
    return chosen;
}

static struct partition *choose_control(const struct partitions *p, uint64_t holder)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->all[i] != NULL && p->all[i]->stalled_s == 0 && is_open_elsewhere(p, i, holder))
            return p->all[i];
    return NULL;
}

void write_check_end(struct partitions *p)
{
    struct write_check *w = &p->write_check;

    calls_cancel(&w->suspect);
    calls_cancel(&w->control);
    *w = (struct write_check){.next_ms = loop_now_ms(p->loop) + PAUSE_MS};
}

static void on_suspect_result(struct partition_call *call, int rc, struct bytes)
{
    struct partitions *p = CONTAINER_OF(call, struct partitions, write_check.suspect);

    if (rc == DFS_ENOMEM)
        p->write_check.was_rejected = true;
    else
        write_check_end(p);
}

static void on_control_result(struct partition_call *call, int rc, struct bytes)
{
    struct partitions *p = CONTAINER_OF(call, struct partitions, write_check.control);

    if (rc == 0)
        p->write_check.has_control_passed = true;
    else
        write_check_end(p);
}

static void open_session(struct partitions *p, struct partition_call *call)
{
    call->request = BYTES_LIT("trial"); /* a file system would keep a real session for days */
    if (calls_start(p->all[call->index], call, PEER_OPEN_SESSION) != 0)
        write_check_end(p);
}

void write_check_suspect(struct partitions *p, uint64_t holder, const char *address)
{
    struct write_check *w = &p->write_check;

    if (w->holder != 0 || loop_now_ms(p->loop) < w->next_ms)
        return;
    const struct partition *suspect = choose_suspect(p, holder), *control = choose_control(p, holder);

    if (suspect == NULL || control == NULL)
        return;
    *w = (struct write_check){
        .holder = holder,
        .suspect = {.index = suspect->index, .timeout_ms = LIMIT_MS, .done = on_suspect_result},
        .control = {.index = control->index, .timeout_ms = CONTROL_MS, .done = on_control_result},
        .started_ms = loop_now_ms(p->loop),
    };
    snprintf(w->address, sizeof w->address, "%s", address);
    open_session(p, &w->control);
    if (w->holder != 0)
        open_session(p, &w->suspect);
}

void write_check_step(struct partitions *p)
{
    struct write_check *w = &p->write_check;

    if (!w->has_control_passed)
        return;
    w->seconds++;
    if (p->all[w->suspect.index]->holder != w->holder || loop_now_ms(p->loop) >= w->started_ms + LIMIT_MS)
        write_check_end(p);
    else if (w->suspect.exchange == NULL)
        open_session(p, &w->suspect);
}

bool write_check_has_failed(const struct partitions *p, uint32_t *kind)
{
    const struct write_check *w = &p->write_check;

    *kind = w->was_rejected ? DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_REJECTED
                            : DFS_PB__PEER_FAULT_KIND__PEER_FAULT_KIND_WRITES_TIME_OUT;
    return w->seconds >= FAILED_S;
}
