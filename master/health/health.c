#include "master/health/health.h"

#include <stdlib.h>
#include <string.h>

#include "master/api/group_words.h"
#include "master/health/examine.h"
#include "master/leadership.h"
#include "master/lookup.h"
#include "needle/err.h"
#include "net/health/certificate.h"
#include "net/health/forms.h"

#define EVERY_MS 500u
#define BETWEEN_SLICES_MS 10u
#define ASK_EVERY_MS 1000u
/* How long a follower waits for the leader's list, and goes on showing the last one. */
#define LEADER_MS 4000u

struct health {
    struct master_server *master;
    struct loop_timer timer;
    uint64_t due_ms; /* of the next list */
    struct file_count files, counting;
    struct findings shown, next;

    /* on a follower */
    struct findings leaders;
    uint64_t leaders_until_ms, ask_ms;
    struct metric_text answer;
    bool asking;
};

/* ---- a list ---- */

static void examine_masters(const struct exam *e)
{
    const struct group_view *v = group_view(e->master->group);
    struct finding f = finding_of(v->leader[0] == '\0' ? FINDING_NO_LEADER : FINDING_MASTERS, SEVERITY_AT_RISK, "");
    struct speaker advice = finding_speaker(f.advice, e->now_s);

    if (strcmp(group_health(v), "good") == 0)
        return;
    if (f.kind == FINDING_NO_LEADER) {
        finding_say(f.what, "No master leads: no new file gets an id, and no copy is repaired.");
        finding_say(f.doing, "Reads go on. Nobody counts the copies, so a volume that is missing may go untold.");
    }
    for (const struct group_member *m = v->members; m < v->members + v->member_count; m++)
        if (!m->up || m->cannot_write)
            finding_say(f.what, "The master %s %s.", master_name(m->address).text, m->up ? "cannot write" : "is down");
    if (f.what[0] == '\0')
        finding_say(f.what, "The group of masters is not in order.");
    group_say_remedy(v, &advice);
    findings_add(e->out, &f);
}

/* That is what is left when one of three is removed. */
static void examine_pair(const struct exam *e)
{
    const struct group_view *v = group_view(e->master->group);
    struct finding f = finding_of(FINDING_MASTERS, SEVERITY_FINE, "");

    if (v->member_count != 2 || strcmp(group_health(v), "good") != 0)
        return;
    finding_say(f.what, "There are two masters, and they cannot take over from each other.");
    finding_say(f.advice, "Start a third on an empty folder, with the same -master.peers on all: then any one may fail.");
    findings_add(e->out, &f);
}

/* False: some volumes may be unknown here. */
static bool examine_knowledge(const struct exam *e)
{
    const struct master_server *m = e->master;
    struct finding f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, m->self);

    if (m->leader[0] == '\0')
        return false;
    if (!master_leads(m))
        finding_say(f.what, "The leader, %s, has not told %s how the copies stand.", master_name(m->leader).text, m->self);
    else if (e->census == NULL && (keeper_rules(m->keeper) || (lookup_starting(m) && m->topology.nodes_up > 0)))
        finding_say(f.what, "%s has just begun to lead, and is still counting the copies.", m->self);
    else
        return true;
    findings_add(e->out, &f);
    return false;
}

static void examine_all(struct health *h, uint64_t now_s)
{
    struct master_server *m = h->master;
    const struct census *c = planner_ready(m->repair) ? &m->repair->census : NULL;
    struct exam e = {m, c, &h->files, now_s, &h->next};
    char standing[FINDING_TEXT_MAX] = "";

    findings_clear(e.out, h->files.began_s);
    examine_masters(&e);
    examine_pair(&e);
    examine_servers(&e);
    examine_copies(&e);
    certificate_examine(m->self, now_s, e.out);
    if (examine_knowledge(&e) && e.out->verdict != SEVERITY_UNREADABLE)
        file_count_say(e.files, &m->topology, c != NULL && c->with[TRAIT_UNCHECKED] + c->with[TRAIT_DIFFERING] == 0, standing);
    findings_sum_up(e.out, standing);
}

/* The leader does not know this master's certificate. */
static void repeat_leader(struct health *h, uint64_t now_s)
{
    findings_copy(&h->next, &h->leaders);
    certificate_examine(h->master->self, now_s, &h->next);
    if (h->next.verdict != h->leaders.verdict)
        findings_sum_up(&h->next, h->leaders.summary);
}

static bool follows(const struct master_server *m)
{
    return !master_leads(m) && m->leader[0] != '\0';
}

/* A follower looks for itself, too: when it comes to lead, it knows since when a server is down. */
static void make_list(struct health *h)
{
    struct master_server *m = h->master;
    uint64_t now_s = loop_wall_s(m->loop);

    examine_all(h, now_s);
    if (follows(m) && loop_now_ms(m->loop) < h->leaders_until_ms)
        repeat_leader(h, now_s);
    findings_date(&h->next, &h->shown, now_s);
    findings_copy(&h->shown, &h->next);
}

/* ---- the leader's list ---- */

static int on_body(void *arg, struct http_call *call, struct bytes in)
{
    struct health *h = arg;

    (void)call;
    metric_text_printf(&h->answer, "%.*s", (int)in.n, in.p);
    return h->answer.len > FINDINGS_JSON_MAX ? DFS_ETOOBIG : 0;
}

static void on_done(void *arg, struct http_call *call, int rc, int status)
{
    struct health *h = arg;
    struct loop *loop = h->master->loop;

    (void)call;
    if (rc == 0 && status == 200 && findings_parse(bytes_of(h->answer.data, h->answer.len), loop_wall_s(loop), &h->leaders) == 0) {
        h->leaders_until_ms = loop_now_ms(loop) + LEADER_MS;
        make_list(h);
    }
    metric_text_release(&h->answer);
    h->asking = false;
}

static void ask_leader(struct health *h)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct master_server *m = h->master;
    struct http_call_request call = {.addr = &m->relay->leader_at, .method = HTTP_GET, .target = BYTES_LIT("/cluster/health"),
                                     .deadline_ms = LEADER_MS, .ops = &ops, .arg = h};

    h->ask_ms = loop_now_ms(m->loop) + ASK_EVERY_MS;
    h->asking = http_call_start(m->client, &call, NULL) == 0;
}

/* ---- life ---- */

static void on_timer(void *arg)
{
    struct health *h = arg;
    struct master_server *m = h->master;
    uint64_t now_ms = loop_now_ms(m->loop);
    bool counted;

    if (h->counting.cursor == 0)
        examine_presence(m);
    counted = file_count_step(&h->counting, &m->topology, loop_wall_s(m->loop));
    loop_timer_set(&h->timer, counted ? EVERY_MS : BETWEEN_SLICES_MS);
    if (counted) {
        h->files = h->counting;
        h->counting = (struct file_count){0};
    }
    if (counted || now_ms >= h->due_ms) {
        h->due_ms = now_ms + 2 * EVERY_MS;
        make_list(h);
    }
    if (m->relay->leader[0] != '\0' && !m->draining && !h->asking && now_ms >= h->ask_ms)
        ask_leader(h);
}

int health_new(struct master_server *m, struct health **out)
{
    struct health *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->master = m;
    h->files.began_s = m->start_s;
    findings_init(&h->shown, m->self, m->start_s);
    loop_timer_init(&h->timer, m->loop, on_timer, h);
    loop_timer_set(&h->timer, EVERY_MS);
    *out = h;
    return 0;
}

void health_free(struct health *h)
{
    if (h == NULL)
        return;
    loop_timer_release(&h->timer);
    metric_text_release(&h->answer);
    free(h);
}

const struct findings *health_findings(const struct master_server *m)
{
    return &m->health->shown;
}

void health_metrics(const struct master_server *m, struct metric_text *out)
{
    static const char name[] = "dfs_cluster_files";
    const struct file_count *c = &m->health->files;

    findings_metrics(&m->health->shown, "cluster", loop_wall_s(m->loop), out);
    if (!master_leads(m))
        return;
    metric_text_head(out, name, "gauge", "Files with a current copy; those with one only; those with fewer than they should have.");
    metric_text_u64(out, name, "copies=\"any\"", c->files);
    metric_text_u64(out, name, "copies=\"one\"", c->sole);
    metric_text_u64(out, name, "copies=\"too_few\"", c->lacking);
}
