/* One sum for the server, and for each loop a list of the answers whose clients have a piece to take. */
#include "volume/read/answer_share.h"

#include "needle/err.h"

static void unlink_share(struct answer_share *s)
{
    struct vs_loop *l = s->l;
    if (s->since_ms == 0)
        return;
    if (s->prev != NULL)
        s->prev->next = s->next;
    else
        l->slow_first = s->next;
    if (s->next != NULL)
        s->next->prev = s->prev;
    else
        l->slow_last = s->prev;
    s->prev = s->next = NULL;
    s->since_ms = 0;
}

int answer_share_note(struct answer_share *s, int rc)
{
    struct vs_loop *l = s->l;
    if (l == NULL)
        return rc;
    unlink_share(s);
    if (rc != 0)
        return rc;
    s->since_ms = loop_now_ms(l->loop);
    s->prev = l->slow_last;
    if (s->prev != NULL)
        s->prev->next = s;
    else
        l->slow_first = s;
    l->slow_last = s;
    return 0;
}

static bool take(struct data_path *s, uint64_t bytes)
{
    uint64_t before = atomic_fetch_add(&s->answer_bytes, bytes);
    if (before == 0 || before + bytes <= s->node->o.pool_bytes)
        return true;
    atomic_fetch_sub(&s->answer_bytes, bytes);
    return false;
}

/* Cuts off the answer that has waited longest for its client, if that is long enough. */
static bool make_room(struct vs_loop *l)
{
    struct answer_share *s = l->slow_first;
    if (s == NULL || loop_now_ms(l->loop) - s->since_ms < ANSWER_SLOW_MS)
        return false;
    unlink_share(s);
    server_metrics_event(&l->data->metrics, EVENT_SLOW_ANSWER_CUT);
    http_req_abort(s->r); /* gives the share back, now or when its connection's step ends */
    return true;
}

int answer_share_take(struct answer_share *s, struct vs_loop *l, struct http_req *r, uint64_t bytes)
{
    while (!take(l->data, bytes))
        if (!make_room(l))
            return DFS_EBUSY;
    *s = (struct answer_share){.l = l, .r = r, .bytes = bytes};
    http_req_bound_unsent(r, ANSWER_UNSENT_BYTES);
    return 0;
}

void answer_share_give(struct answer_share *s)
{
    if (s->l == NULL)
        return;
    unlink_share(s);
    atomic_fetch_sub(&s->l->data->answer_bytes, s->bytes);
    s->l = NULL;
}

void answer_share_reply_full(struct http_req *r)
{
    server_metrics_event(&vs_of(r)->metrics, EVENT_ANSWER_LIMIT);
    vs_reply_refused(r, 503, "answers", "slow clients are using all the memory for responses; try again");
}
