/* The leader's table of locks. */
#include "master/base/admin_lock.h"

#include <string.h>

#include "master/base/planned_stops.h"
#include "master/master.h"
#include "needle/check.h"

bool admin_locks_logged(const struct master_server *m)
{
    return raft_view(m->raft)->member_count > 1;
}

void admin_lock_renew(const struct master_server *m, struct admin_lock *l)
{
    l->until_ms = loop_now_ms(m->loop) + ADMIN_LOCK_LEASE_MS;
}

/* Nobody waits for the entry: if it is lost, the next leader keeps the lock for one more lease. */
void admin_lock_give_back(struct master_server *m, struct admin_lock *l)
{
    l->until_ms = 0;
    if (admin_locks_logged(m) || fsm_lock(raft_cluster_fsm(m->raft), l->state.name) != NULL)
        (void)raft_cluster_propose(m->raft, &(struct entry){.op = ENTRY_UNLOCK, .lock = l->state}, NULL, NULL);
}

void admin_locks_sweep(struct master_server *m)
{
    for (size_t i = 0; master_leads(m) && i < ARRAY_LEN(m->locks); i++)
        if (m->locks[i].until_ms != 0 && m->locks[i].until_ms <= loop_now_ms(m->loop))
            admin_lock_give_back(m, &m->locks[i]);
}

void admin_locks_take_over(struct master_server *m)
{
    const struct fsm *a = raft_cluster_fsm(m->raft);

    memset(m->locks, 0, sizeof m->locks);
    for (uint32_t i = 0; i < a->lock_count; i++) {
        if (planned_stop_is_lock(&a->locks[i]))
            continue;
        m->locks[i].state = a->locks[i];
        admin_lock_renew(m, &m->locks[i]);
    }
}

struct admin_lock *admin_lock_find(struct master_server *m, const char *name, bool or_free)
{
    struct admin_lock *spare = NULL;

    admin_locks_sweep(m);
    for (size_t i = 0; i < ARRAY_LEN(m->locks); i++) {
        struct admin_lock *l = &m->locks[i];

        if (l->until_ms != 0 && strcmp(l->state.name, name) == 0)
            return l;
        if (l->until_ms == 0 && spare == NULL)
            spare = l;
    }
    return or_free ? spare : NULL;
}
