/* Reads the roots of journals from the volume servers, and remembers the volumes of their tails. */
#include "master/journals/root_watch.h"

#include <stdlib.h>
#include <string.h>

#include "master/base/registers.h"
#include "master/journals/journals.h"
#include "master/lookup/lookup.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/client/object_client.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"

#define READ_TIMEOUT_MS 2000u
#define ROOT_BYTES_MAX  (32u << 20)
#define RETRY_BACKOFF   ((struct backoff){.first_ms = 200, .limit_ms = 10000})
#define READ_ATTEMPTS   6u    /* after which a root no longer counts as merely unread */
#define FLUSH_MS        3000u /* longer than the time between two renewals of a lease */

struct watched_root {
    uint64_t journal_id; /* first: the key */
    struct fid fid;
    enum root_state state;
    uint32_t *volumes, volume_count;
    uint32_t failures;
    uint64_t retry_ms;
};

struct root_watch {
    struct journals *journals;
    tail_volumes_fn *decode;
    struct watched_root *roots; /* by ascending journal id */
    uint32_t count, cap;
    uint64_t flush_until_ms;
    uint64_t last_request_ms; /* the latest time at which any leader may have been asked for a flush */
    struct loop_timer next_read;

    /* The read in progress, or the last one. */
    bool is_reading;
    uint64_t journal_id;
    struct object_client client;
    struct object_op op;
    struct addr server;
    struct text_buffer needle;
};

/* ---- the table ---- */

static uint32_t position_of(const struct root_watch *w, uint64_t journal_id)
{
    return lower_bound_u64(w->roots, sizeof *w->roots, w->count, journal_id);
}

static struct watched_root *find_journal(const struct root_watch *w, uint64_t journal_id)
{
    uint32_t at = position_of(w, journal_id);

    return at < w->count && w->roots[at].journal_id == journal_id ? &w->roots[at] : NULL;
}

static struct watched_root *find_root(const struct root_watch *w, const struct journal_register *reg)
{
    struct watched_root *r = find_journal(w, reg->id);

    return r != NULL && register_has_root(reg, &r->fid) ? r : NULL;
}

static void drop_removed_journals(struct root_watch *w)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < w->count; i++) {
        if (fsm_journals_find(registers_of(w->journals->raft), w->roots[i].journal_id) != NULL)
            w->roots[kept++] = w->roots[i];
        else
            free(w->roots[i].volumes);
    }
    w->count = kept;
}

/* NULL if out of memory. */
static struct watched_root *find_or_add_root(struct root_watch *w, const struct journal_register *reg)
{
    struct watched_root *r = find_journal(w, reg->id);

    if (r != NULL && register_has_root(reg, &r->fid))
        return r;
    if (r != NULL) {
        free(r->volumes);
    } else {
        if (w->count >= registers_of(w->journals->raft)->count)
            drop_removed_journals(w);
        if (!ARRAY_RESERVE(w->roots, w->cap, w->count + 1))
            return NULL;
        uint32_t at = position_of(w, reg->id);

        ARRAY_INSERT(w->roots, w->count, at, (struct watched_root){0});
        r = &w->roots[at];
    }
    *r = (struct watched_root){.journal_id = reg->id, .fid = reg->root};
    return r;
}

struct root_facts root_watch_facts(const struct journals *journals, const struct journal_register *reg)
{
    const struct watched_root *r = find_root(journals->roots, reg);

    if (r == NULL)
        return (struct root_facts){.state = ROOT_UNREAD};
    return (struct root_facts){r->state, r->volumes, r->volume_count};
}

/* ---- which roots are needed ---- */

bool journal_view_is_served(const struct journal_view *view)
{
    return view->has_report && view->report.awaited_volume == 0;
}

static bool has_ssd_volumes(const struct data_node *n)
{
    return n->up && data_node_disks(n, DISK_TYPE_JOURNAL).volume_count > 0;
}

bool root_watch_has_ssd_volumes(const struct topology *t)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (has_ssd_volumes(n))
            return true;
    return false;
}

static bool is_active(const struct journals *journals)
{
    if (journals->roots->decode == NULL || !master_leads(journals->self) || journals->self->draining ||
        fsm_journals_need_rebuild(registers_of(journals->raft)))
        return false;
    return journals->topology->volume_count < sequencer_max_volume_id(journals->sequencer) ||
           root_watch_has_ssd_volumes(journals->topology);
}

static bool is_needed(const struct journals *journals, const struct journal_register *reg)
{
    struct journal_view view;

    if (reg->name[0] == '\0' || root_watch_facts(journals, reg).state == ROOT_KNOWN)
        return false;
    if (root_watch_is_flushing(journals))
        return true;
    registry_view(journals, reg, &view);
    return !journal_view_is_served(&view);
}

bool root_watch_is_behind(const struct journals *journals)
{
    const struct fsm_journals *j = registers_of(journals->raft);

    if (!is_active(journals))
        return false;
    for (uint32_t i = 0; i < j->count; i++)
        if (is_needed(journals, &j->all[i].reg))
            return true;
    return false;
}

/* ---- reading ---- */

static void note_failure(struct watched_root *r, enum root_state state)
{
    r->state = state;
    r->failures++;
    r->retry_ms = clock_mono_ms() + backoff_ms(RETRY_BACKOFF, r->failures);
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct root_watch *w = op->req.arg;

    if (at == 0)
        text_release(&w->needle);
    if (at + in.n > ROOT_BYTES_MAX)
        return DFS_ETOOBIG;
    text_append(&w->needle, in);
    return w->needle.failed ? DFS_ENOMEM : 0;
}

static void on_read(struct object_op *op, int rc)
{
    struct root_watch *w = op->req.arg;
    struct watched_root *r = find_journal(w, w->journal_id); /* the table does not change during a read */

    if (rc == 0)
        rc = w->decode(bytes_of(w->needle.data, w->needle.len), &r->volumes, &r->volume_count);
    if (rc == 0)
        r->state = ROOT_KNOWN;
    else
        note_failure(r, op->is_gone ? ROOT_MISSING : ROOT_UNAVAILABLE);
    text_release(&w->needle);
    w->is_reading = false;
    loop_timer_set(&w->next_read, 0);
}

/* Each attempt asks another replica. */
static bool start_read(struct root_watch *w, const struct watched_root *r)
{
    const struct topo_volume *v = topology_find(w->journals->topology, r->fid.volume_id);

    if (v == NULL || topo_volume_named(v) == 0)
        return false;
    const struct data_node *n = v->replicas[r->failures % topo_volume_named(v)].node;

    if (!n->reachable)
        return false;
    w->server = n->reach;
    w->client = (struct object_client){.loop = w->journals->loop, .timeout_ms = READ_TIMEOUT_MS, .http = w->journals->client};
    w->op.req = (struct object_request){.kind = OBJECT_READ,
                                        .is_of_gateway = true,
                                        .fid = r->fid,
                                        .addr = &w->server,
                                        .trusts_absence = true,
                                        .arg = w,
                                        .take = on_bytes,
                                        .done = on_read};
    w->journal_id = r->journal_id;
    w->is_reading = object_start(&w->client, &w->op) == 0;
    return w->is_reading;
}

/* The journals take turns, so that one whose root changes often does not keep the others waiting. */
void root_watch_step(struct journals *journals)
{
    struct root_watch *w = journals->roots;
    const struct fsm_journals *j = registers_of(journals->raft);

    if (w->is_reading || !is_active(journals))
        return;
    uint32_t last = fsm_journals_position(j, w->journal_id);

    for (uint32_t i = 1; i <= j->count; i++) {
        const struct journal_register *reg = &j->all[(last + i) % j->count].reg;
        struct watched_root *r = is_needed(journals, reg) ? find_or_add_root(w, reg) : NULL;

        if (r == NULL || clock_mono_ms() < r->retry_ms)
            continue;
        if (start_read(w, r))
            return;
        note_failure(r, ROOT_UNAVAILABLE);
    }
}

static void on_next_read(void *journals)
{
    root_watch_step(journals);
}

/* ---- emptying the journal directories ---- */

static bool may_have_tail_on_ssd(struct topology *t, const struct root_facts *root)
{
    for (uint32_t i = 0; i < root->tail_volume_count; i++) {
        const struct topo_volume *v = topology_find(t, root->tail_volumes[i]);

        for (uint32_t k = 0; v != NULL && k < v->replica_count; k++)
            if (v->replicas[k].disk_type == DISK_TYPE_JOURNAL)
                return true;
    }
    return root->state != ROOT_KNOWN;
}

void root_watch_request_flush(struct journals *journals)
{
    journals->roots->flush_until_ms = clock_mono_ms() + FLUSH_MS;
    journals->roots->last_request_ms = clock_mono_ms();
}

void root_watch_flush_ssds(struct journals *journals, struct ssd_tails *out)
{
    const struct fsm_journals *j = registers_of(journals->raft);
    struct journal_view view;

    *out = (struct ssd_tails){0};
    root_watch_request_flush(journals);
    if (!root_watch_has_ssd_volumes(journals->topology))
        return;
    root_watch_step(journals);
    for (uint32_t i = 0; i < j->count; i++) {
        const struct journal_register *reg = &j->all[i].reg;
        struct root_facts root = root_watch_facts(journals, reg);

        if (reg->name[0] == '\0' || !may_have_tail_on_ssd(journals->topology, &root))
            continue;
        registry_view(journals, reg, &view);
        if (is_active(journals) && (view.lease_left_ms != 0 || root.state == ROOT_UNREAD))
            out->moving++;
        else
            out->stranded++;
        memcpy(out->name, reg->name, sizeof out->name);
    }
}

static bool lists_volume(const struct watched_root *r, uint32_t volume_id)
{
    for (uint32_t i = 0; i < r->volume_count; i++)
        if (r->volumes[i] == volume_id)
            return true;
    return false;
}

static enum tail_use tail_use_of(struct journals *journals, const struct journal_register *reg, uint32_t volume_id)
{
    const struct watched_root *r = find_root(journals->roots, reg);
    struct journal_view view;

    if (r == NULL || (r->state != ROOT_KNOWN && r->failures < READ_ATTEMPTS))
        return TAIL_PENDING;
    if (r->state != ROOT_KNOWN)
        return TAIL_NEEDED;
    if (!lists_volume(r, volume_id))
        return TAIL_UNUSED;
    registry_view(journals, reg, &view);
    return journal_view_is_served(&view) ? TAIL_PENDING : TAIL_NEEDED;
}

enum tail_use root_watch_tail_use(struct journals *journals, uint32_t volume_id)
{
    const struct fsm_journals *j = registers_of(journals->raft);
    enum tail_use most = TAIL_UNUSED;

    if (!is_active(journals) || registry_needs_rebuild(journals))
        return TAIL_NEEDED;
    for (uint32_t i = 0; i < j->count; i++) {
        const struct journal_register *reg = &j->all[i].reg;
        enum tail_use use = reg->name[0] != '\0' ? tail_use_of(journals, reg, volume_id) : TAIL_UNUSED;

        if (use > most)
            most = use;
    }
    return most;
}

bool root_watch_is_flushing(const struct journals *journals)
{
    return clock_mono_ms() < journals->roots->flush_until_ms && !root_watch_is_stop_over(journals);
}

bool root_watch_is_stop_over(const struct journals *journals)
{
    if (!master_leads(journals->self))
        return false;
    TOPOLOGY_FOREACH_NODE (n, journals->topology)
        if (n->started_ms > journals->roots->last_request_ms && n->avoided == NULL && has_ssd_volumes(n))
            return true;
    return false;
}

/* A master says that it is leaving as soon as its node's flush has ended.  If the clock was set back since its stop, the
 * difference wraps around, so that later elections do not renew its request. */
static bool has_just_asked_for_flush(const struct raft_member *member)
{
    return member->leaving && (member->up || clock_wall_s() - member->down_since_s <= FLUSH_MS / 1000);
}

void root_watch_lead(struct journals *journals)
{
    const struct raft_view *v = raft_view(journals->raft);

    journals->roots->last_request_ms = clock_mono_ms();
    for (uint32_t i = 0; i < v->member_count; i++)
        if (has_just_asked_for_flush(&v->members[i]))
            root_watch_request_flush(journals);
}

/* ---- lifecycle ---- */

int root_watch_new(struct journals *journals)
{
    struct root_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return DFS_ENOMEM;
    w->journals = journals;
    loop_timer_init(&w->next_read, journals->loop, on_next_read, journals);
    journals->roots = w;
    return 0;
}

void root_watch_set_decoder(struct journals *journals, tail_volumes_fn *decode)
{
    journals->roots->decode = decode;
}

void root_watch_stop(struct root_watch *w)
{
    if (w != NULL)
        object_cancel(&w->op);
}

void root_watch_free(struct root_watch *w)
{
    if (w == NULL)
        return;
    loop_timer_release(&w->next_read);
    for (uint32_t i = 0; i < w->count; i++)
        free(w->roots[i].volumes);
    free(w->roots);
    free(w);
}
