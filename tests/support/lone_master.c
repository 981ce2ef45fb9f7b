#include "tests/support/lone_master.h"

#include "needle/check.h"
#include "needle/err.h"

static void on_change(void *arg)
{
    struct lone_master *m = arg;

    CHECK(raft_view(m->group)->role == MASTER_LEADER);
}

int lone_master_open(struct lone_master *m)
{
    struct raft_options o = {
        .dir = m->dir, .self = {.host = "127.0.0.1", .port = 1}, .peers = "", .key = "", .election_timeout_ms = 500};
    int rc;

    CHECK(loop_new("test", &m->loop) == 0);
    rc = raft_cluster_open(&o, m->loop, on_change, m, &m->group);
    if (rc != 0) {
        loop_free(m->loop);
        return rc;
    }
    on_change(m);
    CHECK(sequencer_new(m->group, m->loop, &m->seq) == 0);
    sequencer_lead(m->seq);
    CHECK(raft_cluster_start(m->group) == 0);
    return 0;
}

void lone_master_close(struct lone_master *m)
{
    sequencer_stop(m->seq);
    raft_cluster_stop(m->group);
    sequencer_free(m->seq);
    raft_cluster_free(m->group);
    loop_free(m->loop);
}

struct wait {
    struct sequencer_waiter w;
    int rc, calls;
};

static void on_written(struct sequencer_waiter *w, int rc)
{
    struct wait *x = CONTAINER_OF(w, struct wait, w);

    x->rc = rc;
    x->calls++;
    loop_stop(loop_current());
}

static int await(struct lone_master *m, const struct wait *x)
{
    CHECK(x->calls == 0);
    loop_run(m->loop);
    CHECK(x->calls == 1);
    return x->rc;
}

int lone_master_written(struct lone_master *m)
{
    struct wait x = {.w.fn = on_written};

    sequencer_wait(m->seq, &x.w);
    return await(m, &x);
}

int lone_master_keys(struct lone_master *m, uint64_t count, uint64_t *first)
{
    int rc = sequencer_keys(m->seq, count, first);

    if (rc != DFS_EAGAIN)
        return rc;
    rc = lone_master_written(m);
    return rc != 0 ? rc : sequencer_keys(m->seq, count, first);
}

int lone_master_volume_id(struct lone_master *m, uint32_t *id)
{
    struct wait x = {.w.fn = on_written};

    *id = sequencer_volume_id(m->seq, &x.w);
    return *id != 0 ? await(m, &x) : 0;
}
