/* Tests jobs: which may start, which holds a volume, who is notified at the end, and what happens to calls to lost servers. */
#include "tests/unit/net/grpc_pair.h"

#include <string.h>

#include "master/base/job.h"
#include "master/topology/volume_layout.h"
#include "net/pb/volume.pb-c.h"

#define LIMIT (100ull << 20)
#define PULSE_S 5u

static struct pair pair;
static struct topology topology;
static struct jobs jobs;

/* ---- a server that never responds ---- */

static void mute_message(struct grpc_call *call, struct bytes)
{
    ((struct pair *)grpc_call_server_arg(call))->messages++;
}

static void mute_closed(struct grpc_call *, enum grpc_status, struct bytes)
{
}

static const struct grpc_call_ops mute_ops = {.on_message = mute_message, .on_closed = mute_closed};
static const struct grpc_method mute = {"/mute", &mute_ops, 0, PERM_PUBLIC};

static int setup(void **)
{
    pair_new(&pair, &mute, 1);
    jobs_init(&jobs, pair.loop, &topology);
    return topology_init(&topology, LIMIT);
}

static int teardown(void **)
{
    for (struct data_node *n = topology.nodes; n != NULL; n = n->next)
        data_node_close(n);
    jobs_release(&jobs);
    topology_release(&topology);
    pair_free(&pair);
    return 0;
}

static struct data_node *add_node(void)
{
    struct data_node *n;

    assert_int_equal(topology_node(&topology, &pair.addr, &n), 0);
    topology_node_up(&topology, n);
    n->reachable = true;
    n->reach = pair.addr;
    n->last_heartbeat_ms = loop_now_ms(pair.loop);
    return n;
}

static struct topo_volume *add_volume(struct data_node *n, uint32_t id, const char *collection)
{
    struct volume_report r = {.id = id, .collection = bytes_str(collection), .version = 3, .size_bytes = 8};

    assert_int_equal(topology_report(&topology, n, &r), 0);
    return topology_find(&topology, id);
}

/* ---- kinds, and jobs that write down what happens to them ---- */

struct trial {
    struct job job;
    struct job_waiter waiter, *forgets;
    const struct job_kind *begins; /* again, when its waiter is called */
    int started, released, told, rc;
    char why[32];
};

static struct trial *order[8];
static uint32_t order_count;

static void on_start(struct job *j)
{
    struct trial *t = CONTAINER_OF(j, struct trial, job);

    t->started++;
    order[order_count++] = t;
}

static void on_release(struct job *j)
{
    CONTAINER_OF(j, struct trial, job)->released++;
}

static void on_told(struct job_waiter *w, int rc, const char *why)
{
    struct trial *t = CONTAINER_OF(w, struct trial, waiter);

    t->told++;
    t->rc = rc;
    snprintf(t->why, sizeof t->why, "%s", why);
    if (t->forgets != NULL)
        job_unwait(t->forgets);
    if (t->begins != NULL) {
        assert_int_equal(job_begin(&jobs, &t->job, t->begins, NULL), 0);
        job_wait(&t->job, w);
    }
}

static const struct job_kind repair = {.name = "repair"};
static const struct job_kind sealing = {.name = "sealing", .volume_is = "being sealed"};
static const struct job_kind removal = {.name = "removal", .whole_collection = true, .release = on_release};
static const struct job_kind by_two = {.name = "by two", .start = on_start, .at_once = 2, .release = on_release};

static void one_job_has_a_volume(void **)
{
    struct topo_volume *v = add_volume(add_node(), 7, "c");
    struct job a = {0}, b = {0};

    assert_int_equal(job_begin(&jobs, &a, &sealing, NULL), 0);
    assert_int_equal(job_begin(&jobs, &b, &repair, NULL), 0);
    assert_null(job_on_volume(&jobs, v));
    assert_int_equal(job_take(&a, v), 0);
    assert_ptr_equal(job_on_volume(&jobs, v), &a);
    assert_int_equal(job_take(&b, v), DFS_EBUSY);
    assert_string_equal(volume_layout_why_not(&topology, v), "being sealed");
    assert_int_equal(v->layout->writable_count, 0);
    job_leave(&a);
    assert_int_equal(v->layout->writable_count, 1);
    assert_int_equal(job_take(&b, v), 0);
    assert_null(volume_layout_why_not(&topology, v)); /* writers do not mind that one */
    job_end(&b, 0, "");
    assert_null(job_on_volume(&jobs, v));
    job_end(&a, 0, "");
}

static void a_volume_that_comes_back_is_still_taken(void **)
{
    struct data_node *n = add_node();
    struct topo_volume *v = add_volume(n, 7, "c");
    struct job a = {0}, b = {0};

    assert_int_equal(job_begin(&jobs, &a, &sealing, NULL), 0);
    assert_int_equal(job_begin(&jobs, &b, &repair, NULL), 0);
    assert_int_equal(job_take(&a, v), 0);
    topology_node_down(&topology, n);
    assert_null(topology_find(&topology, 7));
    topology_node_up(&topology, n);
    v = add_volume(n, 7, "c");
    assert_int_equal(job_take(&b, v), DFS_EBUSY);
    topology_node_down(&topology, n);
    job_leave(&a); /* nothing is there to leave */
    topology_node_up(&topology, n);
    assert_int_equal(job_take(&b, add_volume(n, 7, "c")), 0);
    job_end(&a, 0, "");
    job_end(&b, 0, "");
}

static void a_collection_may_be_had_as_a_whole(void **)
{
    struct data_node *n = add_node();
    struct topo_volume *in = add_volume(n, 1, "c"), *beside = add_volume(n, 2, "d");
    struct trial a = {0}, b = {0}, waits = {0};
    struct job growth = {0}, other = {0};

    order_count = 0;
    assert_int_equal(job_begin(&jobs, &other, &repair, NULL), 0);
    assert_int_equal(job_begin(&jobs, &a.job, &removal, "c"), 0);
    assert_int_equal(job_begin(&jobs, &b.job, &removal, "c"), 0); /* its own kind is no hindrance */
    assert_int_equal(job_begin(&jobs, &growth, &repair, "c"), DFS_EBUSY);
    assert_int_equal(job_begin(&jobs, &waits.job, &by_two, "c"), 0);
    assert_int_equal(job_begin(&jobs, &growth, &repair, "d"), 0);
    assert_int_equal(job_take(&other, in), DFS_EBUSY);
    assert_int_equal(job_take(&other, beside), 0);
    job_end(&a.job, 0, "");
    job_leave(&other);
    assert_int_equal(job_take(&other, in), DFS_EBUSY);
    pair_nap(&pair, 5);
    assert_int_equal(waits.started, 0);
    job_end(&b.job, 0, "");
    assert_int_equal(a.released + b.released, 2);
    pair_nap(&pair, 5);
    assert_int_equal(waits.started, 1);
    job_end(&waits.job, 0, "");
    assert_int_equal(job_take(&other, in), 0);
    job_end(&growth, 0, "");
    assert_int_equal(job_begin(&jobs, &growth, &repair, "c"), 0);
    job_end(&growth, 0, "");
    job_end(&other, 0, "");
}

static void jobs_begin_in_order_and_so_many_at_a_time(void **)
{
    struct trial t[5] = {0};
    struct job unbound = {0};

    order_count = 0;
    for (size_t i = 0; i < ARRAY_LEN(t); i++)
        assert_int_equal(job_begin(&jobs, &t[i].job, &by_two, NULL), 0);
    assert_int_equal(order_count, 0); /* never inside */
    pair_nap(&pair, 5);
    assert_int_equal(order_count, 2);
    assert_int_equal(job_begin(&jobs, &unbound, &repair, NULL), 0); /* another kind does not wait for them */
    job_end(&t[3].job, DFS_ECANCELLED, "in line"); /* one may end before its turn */
    job_end(&t[1].job, 0, "");
    assert_int_equal(order_count, 2);
    pair_nap(&pair, 5);
    assert_int_equal(order_count, 3);
    job_end(&t[0].job, 0, "");
    job_end(&t[2].job, 0, "");
    pair_nap(&pair, 5);
    assert_int_equal(order_count, 4);
    assert_true(order[0] == &t[0] && order[1] == &t[1] && order[2] == &t[2] && order[3] == &t[4]);
    assert_true(jobs_any(&jobs, &by_two));
    job_end(&t[4].job, 0, "");
    assert_false(jobs_any(&jobs, &by_two));
    for (size_t i = 0; i < ARRAY_LEN(t); i++)
        assert_int_equal(t[i].released, 1);
    job_end(&unbound, 0, "");
}

static void who_waits_is_told_once(void **)
{
    struct trial t = {0}, first = {0}, second = {0}, third = {0}, gone = {0};
    struct trial *all[] = {&first, &second, &third, &gone};

    assert_int_equal(job_begin(&jobs, &t.job, &repair, NULL), 0);
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        all[i]->waiter.fn = on_told;
        job_wait(&t.job, &all[i]->waiter);
    }
    job_unwait(&gone.waiter);
    job_unwait(&gone.waiter);
    first.forgets = &second.waiter; /* a client goes away while others are served */
    job_end(&t.job, DFS_EIO, "the disk is broken");
    assert_true(first.told == 1 && second.told == 0 && third.told == 1 && gone.told == 0);
    assert_int_equal(third.rc, DFS_EIO);
    assert_string_equal(third.why, "the disk is broken");
}

static void who_is_told_may_begin_the_job_again(void **)
{
    struct trial t = {.waiter.fn = on_told, .begins = &repair};

    assert_int_equal(job_begin(&jobs, &t.job, &repair, NULL), 0);
    job_wait(&t.job, &t.waiter);
    job_end(&t.job, 0, "");
    assert_int_equal(t.told, 1);
    t.begins = NULL;
    job_end(&t.job, 0, "");
    assert_int_equal(t.told, 2);
    assert_false(jobs_any(&jobs, &repair));
}

static void nobody_waits_long_for_a_master_that_stops(void **)
{
    struct trial runs = {.waiter.fn = on_told}, waits = {.waiter.fn = on_told}, quick = {.waiter.fn = on_told};
    static const struct job_kind one = {.name = "one", .start = on_start, .at_once = 1, .release = on_release};

    order_count = 0;
    assert_int_equal(job_begin(&jobs, &runs.job, &one, NULL), 0);
    assert_int_equal(job_begin(&jobs, &waits.job, &one, NULL), 0);
    assert_int_equal(job_begin(&jobs, &quick.job, &repair, NULL), 0);
    job_wait(&runs.job, &runs.waiter);
    job_wait(&waits.job, &waits.waiter);
    job_wait(&quick.job, &quick.waiter);
    pair_nap(&pair, 5);
    jobs_stop(&jobs);
    assert_true(runs.told == 1 && runs.rc == DFS_ECANCELLED && runs.released == 0);
    assert_true(waits.told == 1 && waits.rc == DFS_ECANCELLED && waits.released == 1 && waits.started == 0);
    assert_int_equal(quick.told, 0);
    jobs_release(&jobs);
    assert_true(quick.told == 1 && quick.rc == DFS_ECANCELLED);
    assert_true(runs.told == 1 && runs.released == 1);
}

/* ---- servers that are gone ---- */

static int responded;
static enum grpc_status response_status;

static void on_response(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *)
{
    responded++;
    response_status = status;
    job_end(arg, DFS_EIO, "");
}

static void a_job_ends_when_its_server_is_gone(void **)
{
    VolumeServerPb__DeleteCollectionRequest req = VOLUME_SERVER_PB__DELETE_COLLECTION_REQUEST__INIT;
    struct data_node *n = add_node();
    struct trial t = {.waiter.fn = on_told};

    responded = 0;
    assert_int_equal(job_begin(&jobs, &t.job, &repair, NULL), 0);
    job_wait(&t.job, &t.waiter);
    assert_int_equal(data_node_call(n, pair.loop, "/mute", &req.base, &volume_server_pb__delete_collection_response__descriptor, 0,
                                    on_response, &t.job),
                     0);
    pair_until(&pair, &pair.messages, 1);
    n->last_heartbeat_ms = 0;
    jobs_sweep(&jobs, 0);
    assert_int_equal(responded, 0); /* it is up */
    topology_node_down(&topology, n);
    n->last_heartbeat_ms = loop_now_ms(pair.loop);
    jobs_sweep(&jobs, PULSE_S);
    assert_int_equal(responded, 0); /* it may just restart */
    n->last_heartbeat_ms = loop_now_ms(pair.loop) - 1;
    jobs_sweep(&jobs, 0);
    assert_int_equal(responded, 1);
    assert_int_equal(response_status, GRPC_CANCELLED);
    assert_true(t.told == 1 && t.rc == DFS_EIO);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_job_has_a_volume), TEST(a_volume_that_comes_back_is_still_taken), TEST(a_collection_may_be_had_as_a_whole),
        TEST(jobs_begin_in_order_and_so_many_at_a_time), TEST(who_waits_is_told_once),
        TEST(who_is_told_may_begin_the_job_again), TEST(nobody_waits_long_for_a_master_that_stops),
        TEST(a_job_ends_when_its_server_is_gone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
