/* Calls VolumeMarkReadonly or VolumeMarkWritable on the replicas of one volume. */
#include "master/admin/volume_mark.h"

#include <stdio.h>
#include <stdlib.h>

#include "master/base/job.h"
#include "master/topology/topology.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/pb/volume.pb-c.h"

#define MARK_TIMEOUT_MS 20000u

struct mark_call {
    struct marking *marking;
    struct data_node *node;
};

struct marking {
    struct job job;
    struct jobs *jobs;
    uint32_t volume_id, pending;
    bool seal;
    int rc;
    char why[ADDR_TEXT_MAX + 256];
    struct mark_call calls[];
};

static void free_marking(struct job *j)
{
    free(CONTAINER_OF(j, struct marking, job));
}

static const struct job_kind marking_kind = {.name = "marking", .release = free_marking};

static void fail(struct marking *k, const struct data_node *n, int rc, struct bytes message)
{
    k->rc = rc;
    snprintf(k->why, sizeof k->why, "volume %u could not be %s at %s: %.*s", k->volume_id, k->seal ? "sealed" : "unsealed", n->url,
             BYTES_SHOWN(message, 160));
}

/* Assigns must stop before the server's next heartbeat reports the mark.  The opposite change waits for that report, because the
 * replica may have other reasons to be read-only. */
static void stop_assigns(const struct mark_call *c)
{
    struct topology *t = c->marking->jobs->topology;
    struct topo_volume *v = topology_find(t, c->marking->volume_id);
    const struct replica *known = v != NULL ? topo_volume_replica(v, c->node) : NULL;

    if (known == NULL || known->read_only)
        return;
    struct replica now = *known;

    now.read_only = now.can_delete = true;
    topology_amend(t, v, &now);
}

static void on_marked(void *arg, enum grpc_status status, struct bytes message, const ProtobufCMessage *)
{
    const struct mark_call *c = arg;
    struct marking *k = c->marking;

    if (status != GRPC_OK)
        fail(k, c->node, DFS_EIO, message);
    else if (k->seal)
        stop_assigns(c);
    if (--k->pending == 0)
        job_end(&k->job, k->rc, k->why);
}

static int call_server(struct mark_call *c)
{
    VolumeServerPb__VolumeMarkReadonlyRequest seal = VOLUME_SERVER_PB__VOLUME_MARK_READONLY_REQUEST__INIT;
    VolumeServerPb__VolumeMarkWritableRequest unseal = VOLUME_SERVER_PB__VOLUME_MARK_WRITABLE_REQUEST__INIT;
    struct loop *loop = c->marking->jobs->loop;

    seal.volume_id = unseal.volume_id = c->marking->volume_id;
    seal.persist = seal.can_delete = true;
    if (c->marking->seal)
        return data_node_call(c->node, loop, "/volume_server_pb.VolumeServer/VolumeMarkReadonly", &seal.base,
                              &volume_server_pb__volume_mark_readonly_response__descriptor, MARK_TIMEOUT_MS, on_marked, c);
    return data_node_call(c->node, loop, "/volume_server_pb.VolumeServer/VolumeMarkWritable", &unseal.base,
                          &volume_server_pb__volume_mark_writable_response__descriptor, MARK_TIMEOUT_MS, on_marked, c);
}

int volume_mark_start(struct jobs *jobs, const struct topo_volume *v, bool seal, struct job_waiter *w)
{
    struct marking *k = calloc(1, sizeof *k + v->replica_count * sizeof *k->calls);
    int rc;

    if (k == NULL)
        return DFS_ENOMEM;
    k->jobs = jobs;
    k->volume_id = v->id;
    k->seal = seal;
    (void)job_begin(jobs, &k->job, &marking_kind, NULL);
    for (uint32_t i = 0; i < v->replica_count; i++) {
        k->calls[i] = (struct mark_call){k, v->replicas[i].node};
        rc = call_server(&k->calls[i]);
        if (rc == 0)
            k->pending++;
        else
            fail(k, k->calls[i].node, rc, bytes_str(dfs_err_text(rc)));
    }
    if (k->pending > 0) {
        job_wait(&k->job, w);
        return 0;
    }
    rc = k->rc != 0 ? k->rc : DFS_ENOVOLUME;
    job_end(&k->job, rc, k->why);
    return rc;
}
