/* Sends a large put to another data center only once.  The member of the replica set that receives it there is the *head*, and the
 * members to which the head passes it on are its *recipients*.
 *
 * The first half of this file runs on the *primary*, the server that got the put from the client: it plans the heads, and reads
 * each recipient's result from the head's response.  The second half runs on a head: it calls the recipients while its own write
 * runs, and reports each one's result as one letter.  A head neither undoes a failed write nor retries it.  The primary calls an
 * unconfirmed recipient itself.  Everything runs on the write's loop. */
#include "volume/replica/fan_out.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/peer_timing.h"
#include "net/site.h"
#include "volume/replica/replica_call.h"
#include "volume/sets/sets_read.h"

#define REPORT_MS 1250u /* the time between the interim (1xx) responses of a head that waits only for its recipients */

static_assert(REPORT_MS > PEER_QUIET_MS + PEER_PING_MS, "the primary must get to ping the recipients");
static_assert(2 * REPORT_MS <= REPLICA_DEADLINE_MS, "the primary must not give the head up");

/* ---- at the primary ---- */

static bool is_far(const struct peer *peer)
{
    return peer->at.data_center[0] != '\0' && !site_is_near(peer->at.data_center);
}

/* Whether a write to one of the peers timed out recently.  The next put tests whether such a peer works again, so it must not go
 * through a head. */
static bool has_suspect(const struct vs_loop *l, const struct peer *const *peers, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (replica_suspects_has(&l->suspects, peers[i]->at.url))
            return true;
    return false;
}

/* Whether replica_recipient(), which is a hash of the address, differs for all members.  Otherwise a head could take the
 * confirmation of one member for that of another. */
static bool have_distinct_names(const struct vs_loop *l, const struct peer *const *peers, uint32_t count)
{
    uint32_t names[SET_MEMBERS_MAX + 1] = {replica_recipient(l->data->node->self_url)};

    for (uint32_t i = 1; i <= count; i++) {
        names[i] = replica_recipient(peers[i - 1]->at.url);
        for (uint32_t k = 0; k < i; k++)
            if (names[k] == names[i])
                return false;
    }
    return true;
}

/* Returns the head of the member's data center, which is its dfs server with the lowest address.  A head keeps the put's memory
 * while it waits for the recipients, and with this order two servers never wait for each other. */
static uint32_t choose_head(const struct peer *const *peers, uint32_t count, uint32_t member)
{
    uint32_t head = member;

    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(peers[i]->at.data_center, peers[member]->at.data_center) != 0 || peers[i]->is_legacy)
            continue;
        if (peers[head]->is_legacy || strcmp(peers[i]->at.url, peers[head]->at.url) < 0)
            head = i;
    }
    return head;
}

void fan_out_plan(struct vs_loop *l, const struct peer *const *peers, uint32_t count, uint64_t bytes, struct fan_out_plan *out)
{
    bool is_worthwhile = count > 1 && bytes >= FAN_OUT_BYTES_MIN && site_is_set() && have_distinct_names(l, peers, count) &&
                         !has_suspect(l, peers, count);
    uint32_t recipients[SET_MEMBERS_MAX] = {0};

    for (uint32_t i = 0; i < count; i++) {
        uint32_t head = is_worthwhile && is_far(peers[i]) ? choose_head(peers, count, i) : i;

        out->head[i] = i;
        if (head != i && recipients[head]++ < FAN_OUT_MAX)
            out->head[i] = head;
    }
}

struct fan_out_list fan_out_recipients(const struct fan_out_plan *plan, const struct peer *const *peers, uint32_t count,
                                       uint32_t head)
{
    struct fan_out_list list = {0};

    for (uint32_t i = 0; i < count; i++)
        if (i != head && plan->head[i] == head)
            list.recipients[list.count++] = replica_recipient(peers[i]->at.url);
    return list;
}

/* Applies a head's result for one recipient.  A confirmation through the head is as good as a direct one, because the head compared
 * the recipient's size and checksum with its own, and the primary compared the head's with its own. */
bool fan_out_take_result(const struct replica_call *head, uint32_t position, struct replica_call *call)
{
    bool has_results = head->rc == 0 && position < strlen(head->fanned_out);
    int result = has_results ? head->fanned_out[position] : FAN_OUT_UNCONFIRMED;

    call->body = head->body;
    if (result == FAN_OUT_STORED || result == FAN_OUT_REPLACED) {
        call->rc = 0;
        call->is_dfs = true;
        call->replaced = result == FAN_OUT_REPLACED;
        return true;
    }
    call->in_doubt |= head->rc != DFS_EUNAVAILABLE || head->in_doubt; /* the recipient may have got the put, or may yet */
    if (result != FAN_OUT_HANGS && !call->watched.is_silent)
        return false;
    call->rc = DFS_ETIMEOUT;
    call->hangs = !call->watched.is_silent;
    return true;
}

/* ---- at the head ---- */

struct fan_out_call {
    struct replica_call call;
    struct fan_out *owner;
};

static void release(struct fan_out *f)
{
    for (uint32_t i = 0; f->calls != NULL && i < f->terms->fan_out.count; i++)
        replica_call_release(&f->calls[i].call);
    free(f->calls);
    f->calls = NULL;
    loop_timer_release(&f->report);
    replica_body_release(&f->body);
}

static void on_call(struct replica_call *call)
{
    struct fan_out_call *c = CONTAINER_OF(call, struct fan_out_call, call);
    struct fan_out *f = c->owner;

    if (call->rc == 0)
        f->results[c - f->calls] = call->replaced ? FAN_OUT_REPLACED : FAN_OUT_STORED;
    else if (call->hangs)
        f->results[c - f->calls] = FAN_OUT_HANGS;
    if (--f->running > 0)
        return;
    release(f);
    f->done(f);
}

/* Returns the member that the primary has named as a recipient.  Returns NULL if this server does not know it or cannot reach it,
 * which leaves that member to the primary.  The address comes from the replica set, never from the request. */
static const struct peer *find_recipient(struct sets *sets, const struct set_view *set, uint32_t recipient)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (replica_recipient(set->peers[i]->at.url) == recipient)
            return (set->stopped >> i & 1) != 0 || sets_is_unreachable(sets, set->peers[i]) ? NULL : set->peers[i];
    return NULL;
}

static void start_calls(struct fan_out *f, const struct set_view *set)
{
    struct replica_params terms = *f->terms;
    char target[REPLICA_TARGET_MAX];

    terms.fan_out.count = 0;
    size_t n = replica_target(&f->fid, f->meta, &terms, target);

    for (uint32_t i = 0; i < f->terms->fan_out.count; i++) {
        const struct peer *peer = find_recipient(f->l->data->sets, set, f->terms->fan_out.recipients[i]);
        struct replica_call *call = &f->calls[i].call;

        if (peer == NULL)
            continue;
        f->calls[i].owner = f;
        replica_call_init(call, f->request, f->fid.volume_id, &peer->at);
        call->peer = peer;
        call->passes_on = f;
        uint32_t wait_ms = REPLICA_DEADLINE_MS + (uint32_t)(f->body.data_bytes / REPLICA_BYTES_PER_MS);

        if (replica_call_start(call, f->l, HTTP_POST, bytes_of(target, n), &f->body, wait_ms, on_call) == 0)
            f->running++;
    }
}

/* Sends the primary an interim response, and schedules the next. */
static void report(void *arg)
{
    struct fan_out *f = arg;

    http_req_report_progress(f->request);
    loop_timer_set(&f->report, REPORT_MS);
}

void fan_out_note_local_end(struct fan_out *f)
{
    if (f->running > 0)
        report(f);
}

bool fan_out_start(struct fan_out *f)
{
    struct data_path *data = f->l->data;
    uint32_t count = f->terms->fan_out.count;
    struct set_view set;

    CHECK(count > 0 && count <= FAN_OUT_MAX);
    memset(f->results, FAN_OUT_UNCONFIRMED, count);
    sets_view(data->sets, f->fid.volume_id, &set);
    if (set.generation != f->terms->generation || f->stage == NULL)
        return false;
    loop_timer_init(&f->report, f->l->loop, report, f);
    cluster_key_line(data->cluster_key, f->key_line);
    f->calls = calloc(count, sizeof *f->calls);
    if (f->calls != NULL && replica_body_init_staged(&f->body, f->meta, f->key_line, f->stage, stage_bytes(f->stage)) == 0)
        start_calls(f, &set);
    if (f->running == 0)
        release(f);
    return f->running > 0;
}
