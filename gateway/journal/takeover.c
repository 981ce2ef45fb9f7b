/* Takes a journal's register, reads its root, and has the user load the checkpoint. */
#include "gateway/journal/takeover.h"

#include <stdio.h>

#include "gateway/journal/state.h"
#include "needle/check.h"
#include "needle/err.h"

#define POLL_MS 100u
#define ROUNDING_MS 50u
/* An election also extends a lease, so one extension does not show that its holder is alive. */
#define RENEWALS_ALIVE 2u

void journal_loaded(struct journal *j, int rc, const char *error)
{
    CHECK(j->phase == PHASE_LOADING);
    if (rc != 0)
        journal_fail(j, rc, "%s", error != NULL ? error : dfs_err_text(rc));
    j->phase = PHASE_REPLAYING;
    journal_wake(j);
}

bool journal_may_inherit_tail(const struct journal *j)
{
    return j->commit.has_inherited;
}

struct journal_usage journal_checkpoint_usage(const struct journal *j)
{
    return j->root.usage;
}

static void adopt_root(struct journal *j, struct journal_root *root)
{
    j->root = *root;
    *root = (struct journal_root){0};
    j->root.epoch = j->reg.epoch;
    j->root.version = j->reg.version + 1;
    j->appends.last = j->appends.acked = j->appends.covered = j->root.last_record;
    j->checkpoint.committed = j->root.checkpoint;
    j->commit.has_inherited = journal_root_may_have_tail(&j->root);
    memcpy(j->writer.replication, j->root.replication, sizeof j->writer.replication);
    j->writer.is_partition = journal_kind_is_map(j->root.kind);
    writer_use_collection(&j->writer, j->root.collection);
    ranges_inherit(j);
}

static bool accepts_removed(const struct journal *j)
{
    return !journal_has_user(j) || j->rollback.request != NULL;
}

static void on_root(struct root_read *r, int rc)
{
    struct journal *j = r->arg;

    if (rc != 0)
        journal_fail(j, rc, "%s", r->error);
    else if (r->root.is_removed && !accepts_removed(j))
        journal_fail(j, DFS_ENOTFOUND, "it has been removed");
    else if (j->takeover.name[0] != '\0' && strcmp(j->takeover.name, j->reg.name) != 0)
        journal_fail(j, DFS_EBUSY, "its holder has renamed '%s'", j->takeover.name);
    else if (j->undo.is_wanted && journal_root_may_have_tail(&r->root))
        journal_fail(j, DFS_EAGAIN, "it was not closed cleanly, and must be recovered first");
    else if (j->undo.is_wanted && r->root.pins.count == JOURNAL_PINS_MAX && !r->root.is_removed)
        journal_fail(j, DFS_ETOOBIG, "it has the maximum number of pins; remove a snapshot first");
    else
        adopt_root(j, &r->root);
    if (!j->is_ending && journal_has_user(j)) {
        j->ops->load(j->arg, r->manifest);
    } else if (!j->is_ending) {
        j->phase = PHASE_RECOVERING;
        journal_wake(j);
    }
    root_read_release(r);
}

static void read_root(struct journal *j, const struct register_call *taken)
{
    struct root_read *r = &j->takeover.read;

    j->reg = taken->reg;
    j->writer.client = j->client->objects;
    j->writer.collections = taken->collections;
    j->writer.has_reserve = true;
    if (j->reg.kind == JOURNAL_KIND_DISK)
        j->writer.tenant = tenant_name(TENANT_DISK, bytes_str(j->reg.name), j->tenant);
    space_update(j, &taken->space);
    j->phase = PHASE_LOADING;
    *r = (struct root_read){.known = &j->reg, .arg = j, .done = on_root};
    r->wants_manifest = journal_has_user(j) && !j->skips_manifest;
    journal_allocated(j, root_read_start(j->client->objects, r));
    journal_wake(j);
}

/* Whether the present holder keeps renewing its lease.  The masters computed lease_left_ms between the start of the call and
 * now. */
static bool holder_is_alive(struct journal *j)
{
    struct takeover *t = &j->takeover;
    uint64_t left_ms = t->call.response.lease_left_ms;

    if (t->lease_end_ms != 0 && t->call.started_ms + left_ms > t->lease_end_ms + ROUNDING_MS)
        t->renewals++;
    t->lease_end_ms = journal_now_ms(j) + left_ms;
    return t->renewals >= RENEWALS_ALIVE;
}

static void take(struct journal *j, uint32_t delay_ms)
{
    struct repeated_call *c = &j->takeover.call;

    j->reg = c->response.reg;
    if (j->takeover.next_epoch != 0 && j->reg.epoch + 1 != j->takeover.next_epoch) {
        journal_fail(j, DFS_EBUSY, "another holder has taken '%s'", j->reg.name);
        return;
    }
    c->request = (struct register_call){
        .op = REGISTER_TAKE,
        .reg = {.id = j->reg.id, .epoch = j->reg.epoch, .holder = j->client->holder, .lease_ms = j->client->lease_ms},
        .force = j->force,
        .attachment = j->takeover.attachment,
        .gateway = j->client->gateway,
    };
    memcpy(c->request.reg.address, j->client->address, sizeof c->request.reg.address);
    repeated_call_start(j->client->objects, c, delay_ms);
}

static void on_response(struct repeated_call *c, int rc)
{
    struct journal *j = CONTAINER_OF(c, struct journal, takeover.call);
    bool is_take = c->request.op == REGISTER_TAKE;

    if (is_take && rc != 0) /* after a success, the first renewal follows at once */
        journal_pass_on_verdict(j, &c->response, rc);
    if (j->is_ending)
        return;
    if (rc == 0 && is_take)
        read_root(j, &c->response);
    else if ((rc == 0 || rc == DFS_EBUSY || rc == DFS_ESTALE) && c->response.reg.name[0] == '\0' && !accepts_removed(j))
        journal_fail(j, DFS_ENOTFOUND, "it has been removed");
    else if (rc == 0)
        take(j, 0);
    else if (rc == DFS_EBUSY && is_take && !j->force && holder_is_alive(j))
        journal_fail(j, rc, "'%s' is held by %s", j->reg.name, c->response.reg.address);
    else if ((rc == DFS_EBUSY || rc == DFS_ESTALE) && is_take)
        take(j, POLL_MS);
    else
        journal_fail(j, rc, "%s", c->error);
}

void takeover_start(struct journal *j)
{
    struct repeated_call *c = &j->takeover.call;

    c->request = (struct register_call){.op = REGISTER_GET, .reg = j->reg};
    c->done = on_response;
    repeated_call_start(j->client->objects, c, 0);
}

void takeover_stop(struct journal *j)
{
    repeated_call_cancel(&j->takeover.call);
    root_read_cancel(&j->takeover.read);
    root_read_release(&j->takeover.read);
}
