/* The leader's table of locks. */
#include "master/base/admin_lock.h"

#include <string.h>

#include "master/base/master_node.h"
#include "master/base/planned_stops.h"
#include "needle/check.h"
#include "net/sys/loop.h"

bool admin_locks_logged(const struct admin_locks *locks)
{
    return raft_view(locks->raft)->member_count > 1;
}

void admin_lock_renew(const struct admin_locks *locks, struct admin_lock *l)
{
    l->until_ms = loop_now_ms(locks->loop) + ADMIN_LOCK_LEASE_MS;
}

/* Nobody waits for the entry: if it is lost, the next leader keeps the lock for one more lease. */
void admin_lock_give_back(struct admin_locks *locks, struct admin_lock *l)
{
    l->until_ms = 0;
    if (admin_locks_logged(locks) || fsm_lock(raft_cluster_fsm(locks->raft), l->state.name) != NULL)
        (void)raft_cluster_propose(locks->raft, &(struct entry){.op = ENTRY_UNLOCK, .lock = l->state}, NULL, NULL);
}

void admin_locks_sweep(struct admin_locks *locks)
{
    for (size_t i = 0; master_leads(locks->self) && i < ARRAY_LEN(locks->all); i++)
        if (locks->all[i].until_ms != 0 && locks->all[i].until_ms <= loop_now_ms(locks->loop))
            admin_lock_give_back(locks, &locks->all[i]);
}

void admin_locks_take_over(struct admin_locks *locks)
{
    const struct fsm *fsm = raft_cluster_fsm(locks->raft);

    memset(locks->all, 0, sizeof locks->all);
    for (uint32_t i = 0; i < fsm->lock_count; i++) {
        if (planned_stop_is_lock(&fsm->locks[i]))
            continue;
        locks->all[i].state = fsm->locks[i];
        admin_lock_renew(locks, &locks->all[i]);
    }
}

struct admin_lock *admin_lock_find(struct admin_locks *locks, const char *name, bool or_free)
{
    struct admin_lock *spare = NULL;

    admin_locks_sweep(locks);
    for (size_t i = 0; i < ARRAY_LEN(locks->all); i++) {
        struct admin_lock *l = &locks->all[i];

        if (l->until_ms != 0 && strcmp(l->state.name, name) == 0)
            return l;
        if (l->until_ms == 0 && spare == NULL)
            spare = l;
    }
    return or_free ? spare : NULL;
}
