/* Reads the root, and then has the holder store the plan. */
#include "gateway/journal/plan_change.h"

#include <stdio.h>

#include "gateway/journal/plan_review.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/await.h"
#include "net/sys/clock.h"

static void cancel(struct plan_change *p)
{
    root_read_cancel(&p->read);
    root_read_release(&p->read);
    pin_change_cancel(&p->change);
}

static void finish(struct plan_change *p, int rc, const char *error)
{
    snprintf(p->error, sizeof p->error, "%s", error);
    cancel(p);
    sync_finish(p->outcome, rc);
}

static void on_stored(struct pin_change *change, int rc)
{
    struct plan_change *p = change->arg;

    p->has_changed = rc == 0;
    finish(p, rc, change->error);
}

static void store(struct plan_change *p)
{
    p->change = (struct pin_change){.journal_id = p->read.reg.id,
                                    .request = {.kind = JOURNAL_REQUEST_PLAN, .value = p->plan.scope},
                                    .arg = p,
                                    .done = on_stored};
    snprintf(p->change.request.name, sizeof p->change.request.name, "%s", plan_format(&p->plan).text);
    int rc = pin_change_start(p->client, &p->change);

    if (rc != 0)
        finish(p, rc, dfs_err_text(rc));
}

/* Sets `losses`.  DFS_EDENIED, with a clause in `why`.  DFS_ENOMEM. */
static int check_losses(struct plan_change *p, const struct journal_root *root, char why[PLAN_WHY_MAX])
{
    const struct snapshot_plan *stored = plan_table_plan_of(&root->plans, p->plan.scope);
    int rc = plan_review_find_losses(root, &p->plan, clock_wall_s(), &p->losses);

    if (rc != 0 || p->is_confirmed)
        return rc;
    if (p->losses.len != 0)
        snprintf(why, PLAN_WHY_MAX, "it would remove snapshots permanently%s",
                 p->plan.drops_when_full ? ", at once or when space is low" : "");
    else if (p->is_declared && stored != NULL && plan_need(&p->plan) == 0)
        snprintf(why, PLAN_WHY_MAX, "it would end the stored plan %s", plan_format(stored).text);
    else if (p->is_declared && plan_shortens(stored, &p->plan))
        snprintf(why, PLAN_WHY_MAX, "it would keep fewer snapshots than the stored plan %s", plan_format(stored).text);
    else
        return 0;
    p->needs_confirmation = true;
    return DFS_EDENIED;
}

static void on_root(struct root_read *r, int rc)
{
    struct plan_change *p = r->arg;
    const struct plan_table *plans = &r->root.plans;
    struct plan_text before = plan_format(plan_table_find(plans, p->plan.scope));
    const struct snapshot_plan *each = plan_table_find(plans, PLAN_EACH_SCOPE);
    char why[PLAN_WHY_MAX];

    if (each != NULL)
        p->each = *each;
    if (rc != 0) {
        finish(p, rc, r->error);
    } else if (strcmp(before.text, plan_format(&p->plan).text) == 0) {
        finish(p, 0, "");
    } else if ((rc = check_losses(p, &r->root, why)) != 0) {
        finish(p, rc, rc == DFS_EDENIED ? why : dfs_err_text(rc));
    } else if (!plan_fits(&r->root, &p->plan, p->subvolumes, why)) {
        finish(p, DFS_ETOOBIG, why);
    } else {
        store(p);
    }
}

static int start(const struct journal_client *client, struct plan_change *p)
{
    p->client = client;
    p->read = (struct root_read){.name = p->journal, .arg = p, .done = on_root};
    return root_read_start(client->objects, &p->read);
}

int plan_change_await(const struct journal_client *client, struct plan_change *p)
{
    struct sync_wait outcome = {0};

    p->outcome = &outcome;
    int rc = AWAIT(client->objects->loop, &outcome, start(client, p));

    cancel(p);
    p->outcome = NULL;
    return rc;
}
