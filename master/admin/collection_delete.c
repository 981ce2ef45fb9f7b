/* Logs the deletion of a collection, and calls the servers that have its volumes. */
#include "master/admin/collection_delete.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "master/adoption/adoption.h"
#include "master/assign/assign.h"
#include "master/base/emptied_volumes.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/topology/legacy_shards.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/log.h"

#define DELETE_TIMEOUT_MS 60000u

struct deletion {
    struct job job;
    struct collection_deleter *deleter;
    char name[COLLECTION_NAME_MAX + 1];
    uint32_t pending;
    bool logged; /* servers that are away delete it when they are back */
    int rc;
    char why[ADDR_TEXT_MAX + 256];
};

struct deletion_call {
    struct deletion *deletion;
    struct data_node *node;
    bool was_loading; /* by its last heartbeat before the call */
};

static bool node_has_it(const struct data_node *n, const char *name)
{
    for (uint32_t i = 0; i < n->volume_count; i++)
        if (strcmp(n->volumes[i]->layout->collection, name) == 0)
            return true;
    return legacy_shards_in_collection(n, name);
}

static void forget_all(struct deletion *d, struct data_node *n)
{
    for (uint32_t i = n->volume_count; i-- > 0;)
        if (i < n->volume_count && strcmp(n->volumes[i]->layout->collection, d->name) == 0)
            topology_forget(d->deleter->topology, n, n->volumes[i]->id);
}

static void free_deletion(struct job *j)
{
    free(CONTAINER_OF(j, struct deletion, job));
}

/* Servers delete by name: what is made there meanwhile would go, too, with all that was just written to it. */
static const struct job_kind deletion_kind = {.name = "deletion", .release = free_deletion, .whole_collection = true};

/* The log records a deletion only for the volumes that have a replica set. */
static void check_directories(struct deletion *d)
{
    if (d->rc != 0 || !lookup_lacks_directory(d->deleter->lookups))
        return;
    d->rc = DFS_EUNAVAILABLE;
    snprintf(d->why, sizeof d->why, "collection '%.80s' may remain in a data directory that is missing: see `dfs status`", d->name);
}

static void end_step(struct deletion *d)
{
    struct collection_deleter *deleter = d->deleter;

    if (--d->pending > 0)
        return;
    check_directories(d);
    job_end(&d->job, d->rc, d->why);
    assign_retry(deleter->assigner); /* growths were refused */
}

static void on_deleted(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    struct deletion_call *c = arg;
    struct deletion *d = c->deletion;

    if (status == GRPC_OK) {
        forget_all(d, c->node);
    } else if (d->logged && (!c->node->up || status == GRPC_UNAVAILABLE || status == GRPC_DEADLINE_EXCEEDED)) {
        log_warning("%s does not respond: collection '%s' is deleted there when it does", c->node->url, d->name);
        adoption_drop_collection(d->deleter->adoption, c->node, d->name);
    } else {
        d->rc = c->was_loading && status == grpc_status_from_err(DFS_ELOADING) ? DFS_EAGAIN : DFS_EIO; /* clients retry the first */
        snprintf(d->why, sizeof d->why, "collection '%.80s' could not be deleted at %.60s: %.*s", d->name, c->node->url,
                 BYTES_SHOWN(message, 80));
    }
    free(c);
    end_step(d);
}

/* The server deletes by name, so also what we know nothing of. */
static int reject_for_non_members(struct deletion *d, const struct data_node *n)
{
    if (!rejected_replicas_in_collection(&n->rejected, d->name))
        return 0;
    d->rc = DFS_EDENIED;
    snprintf(d->why, sizeof d->why,
             "collection '%.80s' is not deleted at %.60s: its volumes there are not this cluster's, see /dir/status", d->name,
             n->url);
    log_warning("%s", d->why);
    return DFS_EDENIED;
}

static int delete_at(struct deletion *d, struct data_node *n)
{
    VolumeServerPb__DeleteCollectionRequest req = VOLUME_SERVER_PB__DELETE_COLLECTION_REQUEST__INIT;
    struct deletion_call *c = malloc(sizeof *c);
    int rc;

    if (c == NULL)
        return DFS_ENOMEM;
    *c = (struct deletion_call){d, n, n->loading};
    req.collection = d->name;
    rc = data_node_call(n, d->deleter->loop, "/volume_server_pb.VolumeServer/DeleteCollection", &req.base,
                        &volume_server_pb__delete_collection_response__descriptor, DELETE_TIMEOUT_MS, on_deleted, c);
    if (rc != 0)
        free(c);
    else
        d->pending++;
    return rc;
}

static void call_servers(struct deletion *d)
{
    for (struct data_node *n = d->deleter->topology->nodes; n != NULL; n = n->next) {
        if (!n->up)
            adoption_drop_collection(d->deleter->adoption, n, d->name);
        if (!n->up || (!n->loading && !node_has_it(n, d->name)) || reject_for_non_members(d, n) != 0)
            continue;
        int rc = delete_at(d, n);
        if (rc != 0) {
            d->rc = rc;
            snprintf(d->why, sizeof d->why, "%s: %s", n->url, dfs_err_text(rc));
        }
    }
}

/* The log has it for the servers that are away.  When its disks are full the others delete all the same: that may make the room. */
static void on_logged(void *arg, int rc, const char *why)
{
    struct deletion *d = arg;
    bool for_disks = rc == DFS_ENOSPC || rc == DFS_EIO;

    d->logged = rc == 0 && !raft_cluster_fsm(d->deleter->raft)->may_lack_sets;
    if (rc != 0 && (!for_disks || d->deleter->topology->nodes_away > 0)) {
        d->rc = rc;
        snprintf(d->why, sizeof d->why, "collection '%.80s' may not be deleted everywhere: %.300s", d->name, why);
    }
    if (rc == 0 || for_disks)
        call_servers(d);
    end_step(d);
}

int collection_may_delete(struct collection_deleter *deleter, struct bytes name, char text[COLLECTION_NAME_MAX + 1])
{
    int found = name.n == 0 ? DFS_EINVAL : collection_find(deleter->lookups, name, text);

    if (found == DFS_EINVAL)
        return found;
    if (topology_collection_role(deleter->topology, text) != COLLECTION_USER)
        return DFS_EDENIED;
    if (lookup_starting(deleter->lookups)) /* its volumes would come back with their servers */
        return DFS_EAGAIN;
    if (found != 0 && !fsm_sets_in_collection(&raft_cluster_fsm(deleter->raft)->sets, fsm_collection_hash(text)) &&
        !legacy_shards_anywhere(deleter->topology, text))
        return found;
    return 0;
}

int collection_delete(struct collection_deleter *deleter, struct bytes name, struct job_waiter *w)
{
    char text[COLLECTION_NAME_MAX + 1];
    struct deletion *d;
    int rc = collection_may_delete(deleter, name, text);

    if (rc != 0)
        return rc;
    d = calloc(1, sizeof *d);
    if (d == NULL)
        return DFS_ENOMEM;
    d->deleter = deleter;
    memcpy(d->name, text, sizeof d->name);
    rc = job_begin(deleter->jobs, &d->job, &deletion_kind, d->name);
    if (rc != 0) {
        free(d);
        return rc;
    }
    log_info("collection '%s' is being deleted", d->name);
    emptied_volumes_note_drop(deleter->emptied, d->name);
    rc = raft_cluster_propose(deleter->raft, &(struct entry){.op = ENTRY_DROP, .collection = fsm_collection_hash(text)}, on_logged,
                              d);
    if (rc != 0) {
        job_end(&d->job, rc, "");
        return rc;
    }
    d->pending = 1;
    job_wait(&d->job, w);
    return 0;
}
