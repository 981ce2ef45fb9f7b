/* Tests a volume server over a faulty network. When a peer asks it to store or delete a needle, every reported success is real
 * and every call ends in time. When clients store and read large files, they transfer the whole file or nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "tests/support/bad_link.h"
#include "tests/support/port.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/replica/put_group.h"
#include "volume/replica/replica_call.h"
#include "volume/volume_server.h"

#define PATIENCE_MS 60000
#define DEADLINE_MS 30000
#define SILENCE_MS 60
#define VOLUME 4u

/* the replica */
static struct volume_server *server;
static struct loop *main_loop;
static pthread_t thread;
static char *dir;
static uint16_t port;
/* of the first server: what a call needs */
static struct cluster_key first_key;
static struct volume_node first_node;
static struct data_path first = {.node = &first_node, .cluster_key = &first_key};
static struct vs_loop l = {.data = &first};
static struct loop_timer patience;
static char large[3000001];

static void *run_main(void *arg)
{
    loop_run(arg);
    return NULL;
}

static void too_late(void *)
{
    fail_msg("a call did not end");
}

static int setup(void **)
{
    struct replica_placement pair = {0, 0, 1};
    struct http_client_options client;
    struct volume_options o;
    char reason[256];
    bad_link_install();
    dir = tmpdir_new("replica-link");
    volume_options_init(&o);
    o.dirs[0] = dir;
    o.max_volumes[0] = 8;
    o.dir_count = 1;
    o.port = port = port_unused();
    o.port_grpc = port_unused();
    o.masters = "127.0.0.1:1.1"; /* nobody */
    o.loops = 1;
    o.durability = DURABILITY_NONE;
    o.upload_limit_bytes = o.download_limit_bytes = 4 * sizeof large;
    memset(o.min_free, 0, sizeof o.min_free);
    assert_int_equal(loop_new("main", &main_loop), 0);
    assert_int_equal(volume_server_new(&o, NULL, main_loop, &server), 0);
    assert_int_equal(volume_server_start(server), 0);
    store_load_wait(volume_server_store(server));
    assert_int_equal(pthread_create(&thread, NULL, run_main, main_loop), 0);
    assert_int_equal(store_allocate(volume_server_store(server), VOLUME + 1, BYTES_NONE, (struct replica_placement){0},
                                    (struct ttl){0}, 3, 0, reason), 0);
    assert_int_equal(store_allocate(volume_server_store(server), VOLUME, BYTES_NONE, pair, (struct ttl){0}, 3, 0, reason), 0);

    cluster_key_init(&first_key);
    assert_int_equal(loop_new("first", &l.loop), 0);
    loop_timer_init(&patience, l.loop, too_late, NULL);
    http_client_options_init(&client);
    client.loop = l.loop;
    assert_int_equal(http_client_new(&client, &l.client), 0);
    assert_int_equal(put_groups_new(&l, &l.put_groups), 0);
    return 0;
}

static bool nothing_in_flight(void)
{
    static const char up[] = "_in_flight_upload_size 0\n", down[] = "_in_flight_download_size 0\n";
    struct text_buffer t = {0};
    volume_server_metrics(server, &t);
    bool none = memmem(t.data, t.len, up, sizeof up - 1) != NULL && memmem(t.data, t.len, down, sizeof down - 1) != NULL;
    text_release(&t);
    return none;
}

static int teardown(void **)
{
    put_groups_stop(l.put_groups);
    http_client_free(l.client);
    put_groups_free(l.put_groups);
    loop_timer_release(&patience);
    loop_free(l.loop);
    cluster_key_release(&first_key);
    loop_stop(main_loop);
    pthread_join(thread, NULL);
    volume_server_free(server);
    loop_free(main_loop);
    tmpdir_free(dir);
    bad_link_remove();
    return 0;
}

static void on_done(struct replica_call *)
{
    loop_stop(l.loop);
}

/* Whether the last call reports that the replica may have applied the request without responding. */
static bool was_in_doubt;

/* Tells the replica, and looks into its store when it says that it has done so. */
static int tell(uint64_t key, bool is_delete, uint32_t deadline_ms)
{
    static uint64_t stamp_ns = 1;
    struct volume_location at = {.addr = {.host = "127.0.0.1", .port = port}};
    struct fid fid = {.volume_id = VOLUME, .key = key, .cookie = RIG_COOKIE};
    struct needle meta = {.flags = NEEDLE_HAS_LAST_MODIFIED, .last_modified_s = 1700000000};
    struct replica_call call = {0};
    struct replica_body body = {0};
    char text[32], target[REPLICA_TARGET_MAX], *got = NULL;
    struct bytes data = bytes_of(text, (size_t)snprintf(text, sizeof text, "content of %llu", (unsigned long long)key));
    size_t n = replica_target(&fid, is_delete ? NULL : &meta, &(struct replica_params){.stamp_ns = ++stamp_ns}, target), got_n = 0;

    if (!is_delete)
        assert_int_equal(replica_body_init(&body, &meta, "", &data, 1, data.n, crc32c(0, data.p, data.n)), 0);
    replica_call_init(&call, NULL, 0, &at);
    assert_int_equal(replica_call_start(&call, &l, is_delete ? HTTP_DELETE : HTTP_POST, bytes_of(target, n), is_delete ? NULL : &body,
                                        deadline_ms, on_done), 0);
    loop_timer_set(&patience, PATIENCE_MS);
    loop_run(l.loop);
    loop_timer_cancel(&patience);
    replica_call_release(&call);
    replica_body_release(&body);
    was_in_doubt = call.in_doubt;
    if (call.rc == 0) {
        int rc = vrig_get(volume_server_store(server), VOLUME, key, RIG_COOKIE, &got, &got_n);
        assert_int_equal(rc, is_delete ? DFS_ENOTFOUND : 0);
        assert_true(is_delete || bytes_eq(bytes_of(got, got_n), data));
        free(got);
    }
    return call.rc;
}

/* Writes and deletes whose connection ends after 0, `step`, 2 * step ... bytes of each direction, seen from each end. */
static void end_everywhere(enum bad_link_end end, uint64_t step, uint32_t deadline_ms, int want_rc)
{
    static uint64_t key = 1;
    for (int i = 0; i < 8; i++) {
        struct bad_link link = {.port = port, .dialed = i % 2 == 0, .accepted = i % 2 != 0, .end = end, .of_sent = i / 2 % 2 != 0};
        bool is_delete = i >= 4;
        uint32_t before, failed = 0;
        do {
            key++;
            if (is_delete)
                assert_int_equal(tell(key, false, DEADLINE_MS), 0);
            before = bad_link_strikes();
            bad_link_add(&link);
            int rc = tell(key, is_delete, deadline_ms);
            bad_link_clear();
            assert_true(rc == 0 || rc == want_rc);
            failed += rc != 0;
            link.after += step;
        } while (bad_link_strikes() > before);
        assert_true(failed > 50 / step);
    }
}

static void test_cut_at_every_byte(void **)
{
    end_everywhere(LINK_CUT, 1, DEADLINE_MS, DFS_ECLOSED);
}

static void test_silent(void **)
{
    end_everywhere(LINK_SILENT, 41, SILENCE_MS, DFS_ETIMEOUT);
}

static void test_refused(void **)
{
    bad_link_add(&(struct bad_link){.port = port, .refused = true});
    assert_int_equal(tell(1, false, DEADLINE_MS), DFS_EUNAVAILABLE);
    assert_false(was_in_doubt);
    bad_link_clear();
}

/* Takes one request, and is gone. */
static void *take_and_go(void *arg)
{
    char request[4096];
    int listening = *(int *)arg, fd = accept(listening, NULL, NULL);
    assert_true(fd >= 0);
    close(listening);
    assert_true(recv(fd, request, sizeof request, 0) > 0);
    close(fd);
    return NULL;
}

/* It may have stored the file before it went: "connection refused", as the second try says, does not mean that it did nothing. */
static void test_gone_after_the_request(void **)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t at_n = sizeof at;
    int listening = socket(AF_INET, SOCK_STREAM, 0);
    uint16_t real = port;
    pthread_t other;
    assert_int_equal(bind(listening, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(listening, 1), 0);
    assert_int_equal(getsockname(listening, (struct sockaddr *)&at, &at_n), 0);
    assert_int_equal(pthread_create(&other, NULL, take_and_go, &listening), 0);
    port = ntohs(at.sin_port);
    assert_int_equal(tell(1, false, DEADLINE_MS), DFS_EUNAVAILABLE);
    port = real;
    assert_true(was_in_doubt);
    pthread_join(other, NULL);
}

static void test_torn(void **)
{
    bad_link_add(&(struct bad_link){.port = port, .step_bytes = 3, .stutter = 2});
    for (uint64_t key = 1; key < 20; key++) {
        assert_int_equal(tell(key, false, DEADLINE_MS), 0);
        assert_int_equal(tell(key, true, DEADLINE_MS), 0);
    }
    bad_link_clear();
}

/* ---- large files ---- */

struct response {
    int rc, status;
    size_t bytes, wrong;
};

static int on_bytes(void *arg, struct http_call *, struct bytes in)
{
    struct response *a = arg;
    for (size_t i = 0; i < in.n; i++)
        a->wrong += in.p[i] != large[a->bytes++ % sizeof large];
    return 0;
}

static void on_response(void *arg, struct http_call *, int rc, int status)
{
    struct response *a = arg;
    a->rc = rc;
    a->status = status;
    loop_stop(l.loop);
}

static struct response ask(enum http_method method, uint64_t key)
{
    static const struct http_call_ops ops = {NULL, on_bytes, on_response};
    struct addr addr = {.host = "127.0.0.1", .port = port};
    struct fid fid = {.volume_id = VOLUME + 1, .key = key, .cookie = RIG_COOKIE};
    struct bytes body = bytes_of(large, sizeof large);
    char target[FID_TEXT_MAX + 1] = "/";
    struct http_call *call;
    struct response a = {0};

    fid_format(&fid, target + 1);
    struct http_call_request r = {.addr = &addr, .method = method, .target = bytes_str(target), .body = &body,
                                  .body_count = method == HTTP_PUT, .deadline_ms = DEADLINE_MS, .fresh_connection = true,
                                  .ops = &ops, .arg = &a};
    assert_int_equal(http_call_start(l.client, &r, &call), 0);
    loop_timer_set(&patience, PATIENCE_MS);
    loop_run(l.loop);
    loop_timer_cancel(&patience);
    return a;
}

/* Large files whose connection is cut anywhere: the whole of them is stored or nothing, and no room is lost for those to come. */
static void test_cut_in_large_files(void **)
{
    uint64_t key = 1;
    for (size_t i = 0; i < sizeof large; i++)
        large[i] = (char)(i * 7 + i / 251);
    for (int i = 0; i < 2; i++) {
        struct bad_link link = {.port = port, .dialed = i == 0, .accepted = i != 0, .end = LINK_CUT};
        for (link.after = 1000; link.after < sizeof large + 1000; link.after += sizeof large / 17) {
            link.of_sent = link.dialed;
            bad_link_add(&link);
            struct response put = ask(HTTP_PUT, ++key);
            bad_link_clear();
            struct response got = ask(HTTP_GET, key);
            assert_int_equal(got.rc, 0);
            assert_true(got.status == 200 || (got.status == 404 && put.rc != 0));
            assert_true(got.status == 404 || (got.bytes == sizeof large && got.wrong == 0));
            if (got.status == 404)
                assert_int_equal(ask(HTTP_PUT, key).status, 201);
            link.of_sent = link.accepted;
            bad_link_add(&link);
            got = ask(HTTP_GET, key);
            bad_link_clear();
            assert_true(got.rc != 0 || got.bytes == sizeof large);
            assert_int_equal(got.wrong, 0);
        }
    }
    assert_true(bad_link_strikes() > 50);
    for (int ms = 0; !nothing_in_flight(); ms++) {
        assert_true(ms < PATIENCE_MS);
        clock_sleep_ms(1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(test_cut_at_every_byte),
        T(test_silent),
        T(test_refused),
        T(test_gone_after_the_request),
        T(test_torn),
        T(test_cut_in_large_files),
    };
    return cmocka_run_group_tests_name("a volume server over a bad link", tests, NULL, NULL);
}
