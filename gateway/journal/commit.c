/* Writes the next root and commits it.  One commit is under way at a time, and it is repeated until the masters respond.  Nothing
 * that a root says takes effect before that response. */
#include "gateway/journal/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

static void committed(struct journal *j)
{
    struct commit *c = &j->commit;
    bool had_checkpoint = c->has_checkpoint;

    CHECK(c->is_running && j->root.version == j->reg.version + 2);
    j->reg.version++;
    j->reg.root = c->call.request.reg.root;
    j->reg.usage = c->call.request.reg.usage;
    j->reg.plans = c->plans;
    register_set_collections(&j->reg, c->call.request.reg.collection, c->call.request.reg.earlier_collections);
    if (c->has_pins) {
        garbage_review_lists(j, &c->pins);
        free(j->root.pins.v);
        j->root.pins = c->pins;
        c->pins = (struct journal_pins){0};
        free(j->scopes.v);
        j->scopes = (struct scope_index){0};
        j->space.has_current_pins = false;
        j->space.pin_changes++;
    }
    if (c->has_name) {
        memcpy(j->reg.name, j->root.name, sizeof j->reg.name);
        c->new_name[0] = '\0';
    }
    c->has_inherited = j->ranges.inherited_count > 0;
    c->is_running = c->has_pins = c->has_checkpoint = c->has_name = false;
    if (j->phase == PHASE_RELEASING)
        j->phase = PHASE_RELEASED;
    if (had_checkpoint)
        checkpoint_committed(j);
    journal_wake(j);
}

static void on_response(struct repeated_call *call, int rc)
{
    struct journal *j = CONTAINER_OF(call, struct journal, commit.call);

    if (j->is_ending)
        return;
    if (rc == 0)
        committed(j);
    else if (rc == DFS_EEXIST)
        journal_fail(j, rc, "the name '%s' is in use", j->root.name);
    else if (j->phase == PHASE_RELEASING) /* all was committed before, and a successor may have followed a lost response */
        journal_end(j);
    else
        journal_fail(j, DFS_ESTALE, "another holder has taken '%s'", j->root.name);
}

static void on_abandoned(struct writer_put *p, const struct fid *fid)
{
    struct journal *j = CONTAINER_OF(p, struct journal, commit.put);

    journal_discard_now(j, fid, true);
    ranges_give_up(j, fid->volume_id);
}

static void put(struct journal *j, void (*done)(struct writer_put *p, int rc))
{
    struct writer_put *p = &j->commit.put;

    /* A holder that has never written lacks the key.  A later rejection may be a key rotation, which is waited out. */
    p->fails_if_denied = !j->commit.has_written;
    p->abandoned = on_abandoned;
    p->done = done;
    writer_put_start(&j->writer, p);
}

static bool is_stored(struct journal *j, int rc)
{
    if (rc != 0)
        journal_fail(j, rc, "%s", j->writer.trouble);
    j->commit.has_written |= rc == 0;
    return !j->is_ending;
}

static void on_root_stored(struct writer_put *p, int rc)
{
    struct journal *j = CONTAINER_OF(p, struct journal, commit.put);
    struct repeated_call *call = &j->commit.call;

    if (!is_stored(j, rc))
        return;
    call->request = (struct register_call){
        .op = REGISTER_COMMIT, .reg = j->reg, .release = j->phase == PHASE_RELEASING, .drop_name = j->root.is_removed};
    if (j->commit.has_name) {
        call->request.op = REGISTER_RENAME;
        memcpy(call->request.reg.name, j->root.name, sizeof call->request.reg.name);
    }
    call->request.reg.root = p->fid;
    register_set_collections(&call->request.reg, j->root.collection, j->root.earlier_collections);
    call->request.reg.usage = report_usage(j);
    call->request.reg.plans = j->commit.plans;
    call->is_persistent = true;
    call->done = on_response;
    repeated_call_start(j->client->objects, call, 0);
}

static void write_root(struct journal *j)
{
    struct commit *c = &j->commit;

    if (c->has_pins)
        garbage_review_lists(j, &c->pins);
    c->has_name = c->new_name[0] != '\0' && !j->root.is_removed;
    if (c->has_name)
        memcpy(j->root.name, c->new_name, sizeof j->root.name);
    journal_discard(j, &j->reg.root, false);
    ranges_list(j);
    j->root.usage.pins = c->has_pins ? c->pins.count : j->root.pins.count;
    j->root.usage.pinned_bytes = garbage_pinned_bytes(j);
    if (j->is_ending || !journal_allocated(j, journal_root_encode(&j->root, &c->put.needle)))
        return;
    j->root.version++;
    c->plans = j->root.plans.summary;
    c->is_wanted = false;
    put(j, on_root_stored);
}

static void on_pins_stored(struct writer_put *p, int rc)
{
    struct journal *j = CONTAINER_OF(p, struct journal, commit.put);

    if (!is_stored(j, rc))
        return;
    j->root.pin_table = p->fid;
    write_root(j);
}

void commit_start(struct journal *j)
{
    struct commit *c = &j->commit;

    CHECK(!c->is_running && j->root.version == j->reg.version + 1);
    c->has_checkpoint = j->checkpoint.state == CHECKPOINT_STORED;
    if (c->has_checkpoint)
        checkpoint_apply(j);
    c->has_pins = journal_may_commit(j) && pins_apply(j, &c->pins);
    if (j->is_ending || !(c->has_checkpoint || c->has_pins || c->is_wanted || ranges_need_commit(j) || j->phase == PHASE_RELEASING))
        return;
    c->is_running = true;
    if (c->has_pins && j->root.pin_table.volume_id != 0) {
        journal_discard(j, &j->root.pin_table, false);
        j->root.pin_table = (struct fid){0};
    }
    if (!c->has_pins || c->pins.count == 0)
        write_root(j);
    else if (journal_allocated(j, journal_pins_encode(&j->root, &c->pins, &c->put.needle)))
        put(j, on_pins_stored);
}

bool commit_is_due(const struct journal *j)
{
    return j->commit.is_wanted || j->checkpoint.state == CHECKPOINT_STORED || ranges_need_commit(j) ||
           (j->pin_requests.count > 0 && !pins_need_checkpoint(j));
}

void commit_step(struct journal *j)
{
    if (!journal_may_commit(j) || j->commit.is_running || !commit_is_due(j) || ranges_are_arriving(j))
        return;
    commit_start(j);
    if (!j->commit.is_running) /* the requests changed nothing, and the next may need a checkpoint */
        journal_wake(j);
}

void commit_stop(struct journal *j)
{
    writer_put_cancel(&j->commit.put);
    repeated_call_cancel(&j->commit.call);
    free(j->commit.pins.v);
    j->commit.pins = (struct journal_pins){0};
}
