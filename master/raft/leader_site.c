/* Decides when a leader hands over to a master in the preferred data center. */
#include "master/raft/leader_site.h"

#include "master/raft/reconfig.h"

#define DOUBLINGS_MAX 6u
/* Earlier attempts are forgotten after twice the longest wait. */
#define FORGET_MS     ((uint64_t)2 * LEADER_SITE_WAIT_MS << DOUBLINGS_MAX)

/* A master that reaches fewer voters than this one would be the worse leader. */
static bool is_candidate(const struct node *n, const struct member *m)
{
    const struct peer *p = node_peer(n, m);

    if (p == NULL || m->role != MEMBER_VOTER || p->status.leader_preference != LEADER_PREFERRED_HERE)
        return false;
    return reconfig_is_fit(n, m) && p->status.voters_up >= node_voters_up(n, &n->consensus.member_list, false);
}

/* The one that is being watched if it still qualifies, else any other, or NULL. */
static const struct member *find_candidate(const struct leader_site *s, const struct node *n)
{
    const struct member_list *r = &n->consensus.member_list;
    const struct member *found = NULL;

    if (!node_leads(n) || n->leaving || n->options.leader_preference == LEADER_PREFERRED_HERE)
        return NULL;
    for (const struct member *m = r->members; m < r->members + r->count; m++)
        if (is_candidate(n, m) && (found == NULL || m->id == s->candidate_id))
            found = m;
    return found;
}

const struct peer *leader_site_step(struct leader_site *s, const struct node *n)
{
    const struct member *candidate = find_candidate(s, n);
    uint64_t now_ms = loop_now_ms(n->loop);

    if (candidate == NULL) {
        s->candidate_id = 0;
        return NULL;
    }
    if (candidate->id != s->candidate_id) {
        s->candidate_id = candidate->id;
        s->fit_since_ms = now_ms;
    }
    if (now_ms >= s->attempted_ms + FORGET_MS)
        s->attempts = 0;
    if (now_ms < s->fit_since_ms + ((uint64_t)LEADER_SITE_WAIT_MS << min_u64(s->attempts, DOUBLINGS_MAX)))
        return NULL;
    s->candidate_id = 0;
    s->attempted_ms = now_ms;
    s->attempts++;
    return node_peer(n, candidate);
}
