/* Makes an older replica authoritative, or writes a volume off, at an operator's request. */
#include "master/repair/accept.h"

#include <string.h>

#include "master/lookup/collections.h"
#include "master/sets/node_health.h"
#include "needle/err.h"

static int say_proposed(int rc, uint32_t volume_id, const struct reporter *s)
{
    if (rc != 0 && rc != DFS_EBUSY) {
        reportf(s, "The replica set of volume %u cannot be changed: %s.", volume_id, dfs_err_text(rc));
        return rc;
    }
    reportf(s, "The replica set of volume %u is about to change: try again.", volume_id);
    return DFS_EAGAIN;
}

/* A gateway that takes a journal over cannot tell a record that the volume has lost from one that was never written. */
static void say_gateway_risk(struct repair *r, const struct condition *v, const struct reporter *s)
{
    const char *name = collection_name_of(r->deps.lookups, v->set_view.collection);
    enum collection_role role = name != NULL ? topology_collection_role(r->deps.topology, name) : COLLECTION_USER;

    if (role == COLLECTION_S3)
        reportf(s, "The volume holds the content of S3 objects. Afterwards, run `dfs s3 check` to see which objects are affected.");
    else if (role == COLLECTION_FS)
        reportf(s, "The volume holds the content of file systems. Afterwards, run `dfs fs check` to see which files are affected.");
    else if (role != COLLECTION_USER)
        reportf(s, "The volume belongs to virtual disks or partitions, which may lose their latest writes or older data. "
                   "Afterwards, run `dfs journal accept` for each one that waits for this volume, and then `dfs journal check`.");
}

/* Names the remedy that loses nothing, before the risks of accepting `url`.  A drain has declared its server lost. */
static void say_offline_servers(const struct condition *v, const char *url, const struct reporter *s)
{
    bool needs_any = strcmp(url, ACCEPT_NONE) == 0;

    FOREACH_REPLICA (c, &v->set_view)
        needs_any |= c->lacks_writes;
    if (v->set_view.awaits_restore) /* no server has ever had it in this cluster */
        return;
    FOREACH_REPLICA (c, &v->set_view) {
        bool may_return = c->node == NULL && !replica_is_lost(c) && !c->draining;
        bool is_needed = c->role == ROLE_FULL || (needs_any && c->role == ROLE_EXPECTED);

        if (may_return && is_needed && strcmp(c->url, url) != 0)
            reportf(s, "%s is offline, and has a replica of volume %u. Start that server instead, unless it is permanently lost.",
                    c->url, v->set_view.set.volume_id);
    }
}

static int write_off(struct repair *r, const struct condition *v, bool apply, const struct reporter *s)
{
    uint32_t id = v->set_view.set.volume_id;
    int rc;

    FOREACH_REPLICA (c, &v->set_view) {
        if (c->replica != NULL) {
            reportf(s, "Volume %u is not written off: %s has a replica.", id, c->url);
            return DFS_EDENIED;
        }
    }
    if (!apply) {
        say_offline_servers(v, ACCEPT_NONE, s);
        reportf(s, "All files of volume %u will be missing, even if a replica of it comes back.", id);
        say_gateway_risk(r, v, s);
        return 0;
    }
    rc = controller_write_off(r->deps.controller, id);
    if (rc == 0)
        planner_note(r, (struct event){EVENT_WRITTEN_OFF, v->set_view.replicas[0].url, id, 1, NULL});
    return say_proposed(rc, id, s);
}

static void say_risk(const struct condition *v, const struct replica_view *copy, const struct reporter *s)
{
    const struct replica *has = copy->replica;

    reportf(s, "The replica of volume %u on %s has %s in %s%s.", v->set_view.set.volume_id, copy->url,
            phrase_count(replica_live_files(has), "file", "files").text, phrase_bytes(has->size_bytes).text,
            copy->role == ROLE_BACKFILLING ? ", and its backfill did not finish" : "");
    if (copy->lacks_writes)
        reportf(s, "It has lost acknowledged writes: their files will be missing, or have their previous contents.");
    else if (copy->report->agreed_ns != 0 && copy->role != ROLE_BACKFILLING)
        reportf(s,
                "It has not been compared with the others %s: files written since may be missing, files deleted since may be back.",
                phrase_since(s, copy->report->agreed_ns / 1000000000).text);
    else
        reportf(s, "It is unknown when it last matched the others: any file may be missing, any deleted file may be back.");
    FOREACH_REPLICA (c, &v->set_view)
        if (c != copy && c->role == ROLE_FULL)
            reportf(s, "The replica on %s will no longer be used, whatever it holds.", c->url);
}

/* For a full member that waits for nobody, but is still collecting the writes of its peers. */
static int accept_loss(struct repair *r, const struct condition *v, const struct replica_view *copy, bool apply,
                       const struct reporter *s)
{
    uint32_t id = v->set_view.set.volume_id;

    if (!apply) {
        say_risk(v, copy, s);
        say_gateway_risk(r, v, s);
        return 0;
    }
    controller_accept_loss(r->deps.controller, id, copy->location);
    reportf(s, "%s has not confirmed the change to volume %u yet: try again.", copy->url, id);
    return DFS_EAGAIN;
}

static int make_it_count(struct repair *r, const struct condition *v, const char *url, bool apply, const struct reporter *s)
{
    const struct set_record *set = &v->set_view.set;
    const struct replica_view *copy = NULL;

    FOREACH_REPLICA (c, &v->set_view)
        if (c->replica != NULL && strcmp(c->url, url) == 0)
            copy = c;
    if (copy == NULL) {
        reportf(s, "%s is not up, or has no replica of volume %u.", url, set->volume_id);
        return DFS_ENOTFOUND;
    }
    bool is_in_use = replica_serves(copy) && (set->flags & SET_IS_UNCONFIRMED) == 0;

    if (is_in_use && copy->report->lacks_writes)
        return accept_loss(r, v, copy, apply, s);
    if (is_in_use &&
        (!v->unmanaged || set_record_count(set, ROLE_FULL) == 1 || v->legacy)) {
        reportf(s, "The replica of volume %u on %s is%s authoritative.", set->volume_id, url, apply ? "" : " already");
        return 0;
    }
    if (copy->role != ROLE_FULL && v->full > 0) {
        reportf(s, "Volume %u has an up-to-date replica on a server that is up; the one on %s is not needed.", set->volume_id, url);
        return DFS_EDENIED;
    }
    if (apply)
        return say_proposed(controller_accept(r->deps.controller, set->volume_id, copy->location), set->volume_id, s);
    say_offline_servers(v, url, s);
    say_risk(v, copy, s);
    say_gateway_risk(r, v, s);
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
static bool has_member_that_left_with_fault(struct topology *t, const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view) {
        const struct data_node *n = topology_node_at(t, bytes_str(c->url));

        if (c->role != ROLE_OUTSIDE && !c->draining && n != NULL && !n->up && n->has_journal_dir_fault)
            return true;
    }
    return false;
}

bool faulty_journal_dir_may_hold(struct repair *r, const struct condition *v)
{
    const char *log = raft_cluster_fsm(r->deps.raft)->journals.log_collection;
    bool is_log_volume = log[0] != '\0' && v->set_view.collection == fsm_collection_hash(log);

    if (!is_log_volume || (v->traits & TRAIT(UNAVAILABLE)) == 0)
        return false;
    return journal_dirs_have_fault(r->deps.topology) || has_member_that_left_with_fault(r->deps.topology, v);
}

const char *accept_starting_server(struct repair *r, const struct condition *v)
{
    FOREACH_REPLICA (c, &v->set_view) {
        const struct data_node *n = c->node != NULL ? c->node : topology_node_at(r->deps.topology, bytes_str(c->url));

        if (c->role != ROLE_OUTSIDE && c->replica == NULL && n != NULL && node_health_is_starting(r->deps.loop, n))
            return c->url;
    }
    return NULL;
}

int accept_replica(struct repair *r, uint32_t volume_id, const char *url, bool apply, const struct reporter *s)
{
    bool none = strcmp(url, ACCEPT_NONE) == 0;
    struct condition v;

    if (!planner_look(r, volume_id, &v)) {
        reportf(s, "The masters know of no volume %u%s.", volume_id, none && apply ? " any more" : "");
        return none && apply ? 0 : DFS_ENOTFOUND;
    }
    const char *starting = accept_starting_server(r, &v);

    if (starting != NULL) {
        reportf(s, "%s is starting, and may have a replica of volume %u: try again.", starting, volume_id);
        return DFS_EAGAIN;
    }
    if (faulty_journal_dir_may_hold(r, &v)) {
        reportf(s, JOURNAL_DIR_FAULT_ADVICE);
        return DFS_EDENIED;
    }
    return none ? write_off(r, &v, apply, s) : make_it_count(r, &v, url, apply, s);
}
