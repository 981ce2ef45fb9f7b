/* Makes an older replica authoritative, or writes a volume off, at an operator's request. */
#include "master/repair/accept.h"

#include <string.h>

#include "master/lookup/collections.h"
#include "master/sets/node_health.h"
#include "needle/err.h"

static int say_proposed(int rc, uint32_t volume_id, const struct reporter *reporter)
{
    if (rc != 0 && rc != DFS_EBUSY) {
        reportf(reporter, "The replica set of volume %u cannot be changed: %s.", volume_id, dfs_err_text(rc));
        return rc;
    }
    reportf(reporter, "The replica set of volume %u is about to change: try again.", volume_id);
    return DFS_EAGAIN;
}

/* A gateway that takes a journal over cannot tell a record that the volume has lost from one that was never written. */
static void say_gateway_risk(struct repair *r, const struct condition *condition, const struct reporter *reporter)
{
    const char *name = collection_name_of(r->deps.lookups, condition->set_view.collection);
    enum collection_role role = name != NULL ? topology_collection_role(r->deps.topology, name) : COLLECTION_USER;

    if (role == COLLECTION_S3)
        reportf(reporter,
                "The volume holds the content of S3 objects. Afterwards, run `dfs s3 check` to see which objects are affected.");
    else if (role == COLLECTION_FS)
        reportf(reporter,
                "The volume holds the content of file systems. Afterwards, run `dfs fs check` to see which files are affected.");
    else if (role != COLLECTION_USER)
        reportf(reporter, "The volume belongs to virtual disks or partitions, which may lose their latest writes or older data. "
                   "Afterwards, run `dfs journal accept` for each one that waits for this volume, and then `dfs journal check`.");
}

/* Names the remedy that loses nothing, before the risks of accepting `url`.  A drain has declared its server lost. */
static void say_offline_servers(const struct condition *condition, const char *url, const struct reporter *reporter)
{
    bool needs_any = strcmp(url, ACCEPT_NONE) == 0;

    FOREACH_REPLICA (replica, &condition->set_view)
        needs_any |= replica->lacks_writes;
    if (condition->set_view.awaits_restore) /* no server has ever had it in this cluster */
        return;
    FOREACH_REPLICA (view, &condition->set_view) {
        bool may_return = view->node == NULL && !replica_is_lost(view) && !view->draining;
        bool is_needed = view->role == ROLE_FULL || (needs_any && view->role == ROLE_EXPECTED);

        if (may_return && is_needed && strcmp(view->url, url) != 0)
            reportf(reporter,
                    "%s is offline, and has a replica of volume %u. Start that server instead, unless it is permanently lost.",
                    view->url, condition->set_view.set.volume_id);
    }
}

static int write_off(struct repair *r, const struct condition *condition, bool apply, const struct reporter *reporter)
{
    uint32_t id = condition->set_view.set.volume_id;
    int rc;

    FOREACH_REPLICA (replica, &condition->set_view) {
        if (replica->replica != NULL) {
            reportf(reporter, "Volume %u is not written off: %s has a replica.", id, replica->url);
            return DFS_EDENIED;
        }
    }
    if (!apply) {
        say_offline_servers(condition, ACCEPT_NONE, reporter);
        reportf(reporter, "All files of volume %u will be missing, even if a replica of it comes back.", id);
        say_gateway_risk(r, condition, reporter);
        return 0;
    }
    rc = controller_write_off(r->deps.controller, id);
    if (rc == 0)
        planner_note(r, (struct event){EVENT_WRITTEN_OFF, condition->set_view.replicas[0].url, id, 1, NULL});
    return say_proposed(rc, id, reporter);
}

static void say_risk(const struct condition *condition, const struct replica_view *copy, const struct reporter *reporter)
{
    const struct replica *has = copy->replica;

    reportf(reporter, "The replica of volume %u on %s has %s in %s%s.", condition->set_view.set.volume_id, copy->url,
            phrase_count(replica_live_files(has), "file", "files").text, phrase_bytes(has->size_bytes).text,
            copy->role == ROLE_BACKFILLING ? ", and its backfill did not finish" : "");
    if (copy->lacks_writes)
        reportf(reporter, "It has lost acknowledged writes: their files will be missing, or have their previous contents.");
    else if (copy->report->agreed_ns != 0 && copy->role != ROLE_BACKFILLING)
        reportf(reporter,
                "It has not been compared with the others %s: files written since may be missing, files deleted since may be back.",
                phrase_since(reporter, copy->report->agreed_ns / 1000000000).text);
    else
        reportf(reporter, "It is unknown when it last matched the others: any file may be missing, any deleted file may be back.");
    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica != copy && replica->role == ROLE_FULL)
            reportf(reporter, "The replica on %s will no longer be used, whatever it holds.", replica->url);
}

/* For a full member that waits for nobody, but is still collecting the writes of its peers. */
static int accept_loss(struct repair *r, const struct condition *condition, const struct replica_view *copy, bool apply,
                       const struct reporter *reporter)
{
    uint32_t id = condition->set_view.set.volume_id;

    if (!apply) {
        say_risk(condition, copy, reporter);
        say_gateway_risk(r, condition, reporter);
        return 0;
    }
    controller_accept_loss(r->deps.controller, id, copy->location);
    reportf(reporter, "%s has not confirmed the change to volume %u yet: try again.", copy->url, id);
    return DFS_EAGAIN;
}

static int make_it_count(struct repair *r, const struct condition *condition, const char *url, bool apply,
                         const struct reporter *reporter)
{
    const struct set_record *set = &condition->set_view.set;
    const struct replica_view *copy = NULL;

    FOREACH_REPLICA (replica, &condition->set_view)
        if (replica->replica != NULL && strcmp(replica->url, url) == 0)
            copy = replica;
    if (copy == NULL) {
        reportf(reporter, "%s is not up, or has no replica of volume %u.", url, set->volume_id);
        return DFS_ENOTFOUND;
    }
    bool is_in_use = replica_serves(copy) && (set->flags & SET_IS_UNCONFIRMED) == 0;

    if (is_in_use && copy->report->lacks_writes)
        return accept_loss(r, condition, copy, apply, reporter);
    if (is_in_use &&
        (!condition->unmanaged || set_record_count(set, ROLE_FULL) == 1 || condition->legacy)) {
        reportf(reporter, "The replica of volume %u on %s is%s authoritative.", set->volume_id, url, apply ? "" : " already");
        return 0;
    }
    if (copy->role != ROLE_FULL && condition->full > 0) {
        reportf(reporter, "Volume %u has an up-to-date replica on a server that is up; the one on %s is not needed.",
                set->volume_id, url);
        return DFS_EDENIED;
    }
    if (apply)
        return say_proposed(controller_accept(r->deps.controller, set->volume_id, copy->location), set->volume_id, reporter);
    say_offline_servers(condition, url, reporter);
    say_risk(condition, copy, reporter);
    say_gateway_risk(r, condition, reporter);
    return 0;
}

bool journal_dirs_have_fault(const struct topology *t)
{
    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && n->has_journal_dir_fault)
            return true;
    return false;
}

/* An operator stops a server to repair its SSD, so its last report holds until it returns or is drained. */
static bool has_member_that_left_with_fault(struct topology *t, const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view) {
        const struct data_node *n = topology_node_at(t, bytes_str(replica->url));

        if (replica->role != ROLE_OUTSIDE && !replica->draining && n != NULL && !n->up && n->has_journal_dir_fault)
            return true;
    }
    return false;
}

bool faulty_journal_dir_may_hold(struct repair *r, const struct condition *condition)
{
    const char *log = raft_cluster_fsm(r->deps.raft)->journals.log_collection;
    bool is_log_volume = log[0] != '\0' && condition->set_view.collection == fsm_collection_hash(log);

    if (!is_log_volume || (condition->traits & TRAIT(UNAVAILABLE)) == 0)
        return false;
    return journal_dirs_have_fault(r->deps.topology) || has_member_that_left_with_fault(r->deps.topology, condition);
}

const char *accept_starting_server(struct repair *r, const struct condition *condition)
{
    FOREACH_REPLICA (replica, &condition->set_view) {
        const struct data_node *n =
            replica->node != NULL ? replica->node : topology_node_at(r->deps.topology, bytes_str(replica->url));

        if (replica->role != ROLE_OUTSIDE && replica->replica == NULL && n != NULL && node_health_is_starting(r->deps.loop, n))
            return replica->url;
    }
    return NULL;
}

int accept_replica(struct repair *r, uint32_t volume_id, const char *url, bool apply, const struct reporter *reporter)
{
    bool none = strcmp(url, ACCEPT_NONE) == 0;
    struct condition condition;

    if (!planner_look(r, volume_id, &condition)) {
        reportf(reporter, "The masters know of no volume %u%s.", volume_id, none && apply ? " any more" : "");
        return none && apply ? 0 : DFS_ENOTFOUND;
    }
    const char *starting = accept_starting_server(r, &condition);

    if (starting != NULL) {
        reportf(reporter, "%s is starting, and may have a replica of volume %u: try again.", starting, volume_id);
        return DFS_EAGAIN;
    }
    if (faulty_journal_dir_may_hold(r, &condition)) {
        reportf(reporter, JOURNAL_DIR_FAULT_ADVICE);
        return DFS_EDENIED;
    }
    return none ? write_off(r, &condition, apply, reporter) : make_it_count(r, &condition, url, apply, reporter);
}
