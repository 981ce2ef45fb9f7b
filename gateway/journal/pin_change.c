/* Reads the root, and until it shows the effect of the request, either asks the holder or becomes the holder. */
#include "gateway/journal/pin_change.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/holder_id.h"
#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/await.h"

#define POLL_MS 100u /* each poll costs a group of masters a write to their log */

struct pin_changer {
    struct pin_change *change;
    struct journal_client client;
    uint64_t started_ms;
    struct root_read read;
    struct repeated_call call;
    struct loop_timer pause;
    bool has_held;
};

static void finish(struct pin_changer *s, int rc, const char *error)
{
    struct pin_change *p = s->change;

    snprintf(p->error, sizeof p->error, "%s", rc != 0 ? error : "");
    pin_change_cancel(p);
    p->done(p, rc);
}

static void read_root(void *arg)
{
    struct pin_changer *s = arg;

    root_read_release(&s->read);
    int rc = root_read_start(s->client.objects, &s->read);
    if (rc != 0)
        finish(s, rc, s->read.error);
}

/* ---- as the holder ---- */

static void on_opened(void *arg)
{
    struct pin_changer *s = arg;

    journal_apply_request(s->change->journal, &s->change->request);
    journal_close(s->change->journal);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct pin_changer *s = arg;

    s->change->journal = NULL;
    s->has_held |= rc == 0;
    if (rc == 0 || rc == DFS_EBUSY || rc == DFS_ESTALE || rc == DFS_ENOTFOUND)
        loop_timer_set(&s->pause, 0);
    else
        finish(s, rc, error);
}

static void take(struct pin_changer *s)
{
    static const struct journal_ops ops = {.opened = on_opened, .closed = on_closed};
    struct pin_change *p = s->change;
    int rc = journal_open(&s->client, &(struct journal_open_options){.id = p->journal_id}, &ops, s, &p->journal);

    if (rc != 0)
        finish(s, rc, dfs_err_text(rc));
}

/* ---- through the holder ---- */

static void on_asked(struct repeated_call *c, int rc)
{
    struct pin_changer *s = CONTAINER_OF(c, struct pin_changer, call);

    if (rc == 0 || rc == DFS_ENOTFOUND || rc == DFS_EBUSY)
        loop_timer_set(&s->pause, POLL_MS);
    else
        finish(s, rc, c->error);
}

static void ask_holder(struct pin_changer *s)
{
    const struct object_client *c = s->client.objects;
    const struct root_read *r = &s->read;
    char error[JOURNAL_ERROR_MAX];

    /* A holder that has died is waited for until its lease ends. */
    if (loop_now_ms(c->loop) - s->started_ms > (uint64_t)c->timeout_ms + r->reg.lease_ms) {
        snprintf(error, sizeof error, "the holder of '%.100s', %.100s, has not carried out the request in time%s%s", r->root.name,
                 r->reg.address, r->report.waiting[0] != '\0' ? ": " : "", r->report.waiting);
        finish(s, DFS_ETIMEOUT, error);
        return;
    }
    s->call.request =
        (struct register_call){.op = REGISTER_REQUEST, .reg.id = r->reg.id, .requests = {s->change->request}, .request_count = 1};
    s->call.patience_ms = c->timeout_ms;
    s->call.done = on_asked;
    repeated_call_start(c, &s->call, 0);
}

/* ---- deciding ---- */

static bool shows_effect(const struct journal_root *root, const struct journal_request *request)
{
    const struct journal_pin *pin = journal_pins_find(&root->pins, request->name);

    if (request->kind == JOURNAL_REQUEST_USE)
        return !plan_snapshot_needs_mark(root, request->name);
    if (request->kind == JOURNAL_REQUEST_PLAN)
        return strcmp(plan_format(plan_table_find(&root->plans, request->value)).text, request->name) == 0;
    if (request->kind != JOURNAL_REQUEST_UNPIN)
        return pin != NULL;
    return pin == NULL || (request->value != 0 && pin->tag != request->value);
}

/* NULL, or a clause that names the limit which the request would exceed. */
static const char *exceeded_limit(const struct journal_root *root, const struct journal_request *request, char why[PLAN_WHY_MAX])
{
    struct snapshot_plan plan = {.scope = request->value};

    if (request->kind == JOURNAL_REQUEST_PLAN)
        return plan_parse(request->name, &plan) && !plan_fits(root, &plan, 0, why) ? why : NULL;
    if (request->kind == JOURNAL_REQUEST_UNPIN || request->kind == JOURNAL_REQUEST_USE)
        return NULL;
    return journal_pins_limit(&root->pins, root->kind, request->name);
}

static void on_root(struct root_read *r, int rc)
{
    struct pin_changer *s = r->arg;
    const struct journal_request *request = &s->change->request;
    const struct journal_root *root = &r->root;
    bool is_held = r->lease_left_ms > 0, is_unpin = request->kind == JOURNAL_REQUEST_UNPIN;
    bool is_half_removed = root->is_removed && root->pins.count == 0 && !is_held && !s->has_held;
    char why[PLAN_WHY_MAX];
    const char *limit = exceeded_limit(root, request, why);

    if (rc != 0)
        finish(s, rc == DFS_ENOTFOUND && is_unpin ? 0 : rc, r->error);
    else if (shows_effect(root, request) && !is_half_removed)
        finish(s, 0, "");
    else if ((request->kind == JOURNAL_REQUEST_PIN || request->kind == JOURNAL_REQUEST_PLAN) && root->is_removed)
        finish(s, DFS_ENOTFOUND, "the journal has been removed");
    else if (request->kind == JOURNAL_REQUEST_COPY_PIN && journal_pins_find(&root->pins, request->source) == NULL)
        finish(s, DFS_ENOTFOUND, "the pin to be copied does not exist");
    else if (request->kind == JOURNAL_REQUEST_COPY_PIN && !pin_may_copy(request->source, request->name))
        finish(s, DFS_EINVAL, "the pin to be copied has another scope");
    else if (limit != NULL)
        finish(s, DFS_ETOOBIG, limit);
    else if (is_held)
        ask_holder(s);
    else if (request->kind == JOURNAL_REQUEST_PIN && journal_root_may_have_tail(root))
        finish(s, DFS_EAGAIN, "the journal was not closed cleanly, and must be recovered first");
    else
        take(s);
}

int pin_change_start(const struct journal_client *client, struct pin_change *p)
{
    CHECK(p->journal_id != 0 && p->request.name[0] != '\0');
    struct pin_changer *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    p->state = s;
    s->change = p;
    s->client = *client;
    s->client.holder = holder_id_random();
    s->started_ms = loop_now_ms(client->objects->loop);
    s->read = (struct root_read){.id = p->journal_id, .arg = s, .done = on_root};
    loop_timer_init(&s->pause, client->objects->loop, read_root, s);
    loop_timer_set(&s->pause, 0);
    return 0;
}

void pin_change_cancel(struct pin_change *p)
{
    struct pin_changer *s = p->state;

    if (s == NULL)
        return;
    if (p->journal != NULL)
        journal_free(p->journal);
    p->journal = NULL;
    root_read_cancel(&s->read);
    root_read_release(&s->read);
    repeated_call_cancel(&s->call);
    loop_timer_release(&s->pause);
    free(s);
    p->state = NULL;
}

static void on_awaited(struct pin_change *p, int rc)
{
    sync_finish(p->arg, rc);
}

int pin_change_await(const struct journal_client *client, struct pin_change *p, uint64_t patience_ms)
{
    struct loop *loop = client->objects->loop;
    struct sync_wait outcome = {0};

    p->arg = &outcome;
    p->done = on_awaited;
    int rc = fiber_is_cancelled() ? DFS_ECANCELLED : pin_change_start(client, p);

    if (rc == 0 && !await_for(loop, &outcome, patience_ms))
        sync_finish(&outcome, DFS_ETIMEOUT);
    pin_change_cancel(p);
    p->arg = NULL;
    return await_result(loop, &outcome, rc);
}
