/* NBD connections on a disk that completes requests only when the test says so: framing, back pressure, cancellation and stops.
 * The functions of the disk and of the export table that a connection calls are defined here, and replace the real ones. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include "tests/unit/net/unit.h"

#include "gateway/nbd/connection.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define MIB (1u << 20)
#define SIMPLE_REPLY_BYTES 16
#define SUBMITTED_MAX 2048u

static struct loop *loop;
static struct connections sets[2]; /* clients alternate between them, as if they were on two loops */
static struct payload_budget budget;
static uint32_t client_count;
static struct nbd_metrics metrics;
static struct vdisk_request *submitted[SUBMITTED_MAX];
static uint32_t submit_count, cancel_count;
static uint64_t skipped_ns;

void export_submit(struct export_user *, struct export_request *r)
{
    assert_true(submit_count < SUBMITTED_MAX);
    submitted[submit_count++] = &r->io;
}

const char *export_tenant(const struct export_user *)
{
    return "";
}

struct writers *export_writers(const struct export_user *)
{
    return NULL;
}

bool export_would_wait_anywhere(const struct export_user *, bool awaits_limit)
{
    return awaits_limit;
}

void vdisk_note_stalled_client(struct vdisk *, uint64_t)
{
}

uint64_t export_await_limit(struct export_user *, uint64_t)
{
    return 0;
}

bool export_is_same(const struct export_user *a, const struct export_user *b)
{
    return a->disk == b->disk;
}

void export_cancel(struct export_request *)
{
    cancel_count++;
}

/* In the first GiB, runs of 8 KiB are mapped and unmapped in turn; the rest is mapped.  All is reported one block at a time. */
uint64_t vdisk_extent(const struct vdisk *, uint64_t offset, uint64_t length, bool *is_mapped)
{
    *is_mapped = offset / 8192 % 2 == 0 || offset >> 30 != 0;
    return min_u64(length, 4096 - offset % 4096);
}

uint64_t vdisk_compare(const struct vdisk *d, const struct vdisk *, uint64_t offset, uint64_t length, bool *is_changed)
{
    return vdisk_extent(d, offset, length, is_changed);
}

void export_share(struct export_user *u, const struct export_user *first)
{
    u->disk = first->disk;
}

void export_detach(struct export_user *u)
{
    u->disk = NULL;
}

static uint64_t fake_mono_ns(void *)
{
    return UINT64_C(1000000000) + skipped_ns;
}

static void stop_loop(struct loop_msg *)
{
    loop_stop(loop);
}

/* Every socket is local, so a few steps do all that can be done. */
static void settle(void)
{
    struct loop_msg stop = {.run = stop_loop};

    for (int i = 0; i < 8; i++) {
        loop_post(loop, &stop);
        loop_run(loop);
    }
}

static void complete(uint32_t i, int rc)
{
    struct export_request *r = CONTAINER_OF(submitted[i], struct export_request, io);

    submitted[i] = NULL;
    r->done(r, rc);
}

static int setup(void **)
{
    static const struct clock_ops clock = {.mono_ns = fake_mono_ns};

    clock_set_ops(&clock);
    memset(&metrics, 0, sizeof metrics);
    submit_count = cancel_count = client_count = 0;
    assert_int_equal(loop_new("test", &loop), 0);
    payload_budget_init(&budget, loop, &metrics, (uint64_t)64 * MIB);
    for (size_t i = 0; i < ARRAY_LEN(sets); i++)
        connections_init(&sets[i], loop, &metrics, &budget);
    return 0;
}

static int teardown(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(sets); i++)
        connections_abort(&sets[i]);
    for (uint32_t i = 0; i < submit_count; i++)
        if (submitted[i] != NULL)
            complete(i, DFS_ECANCELLED);
    settle();
    assert_int_equal(metrics.connections + metrics.waiting_connections + metric_value(&metrics.buffer_bytes), 0);
    payload_budget_release(&budget);
    loop_free(loop);
    clock_set_ops(NULL);
    return 0;
}

static void ignore_event(evutil_socket_t, short, void *)
{
}

/* Returns the client's end of a new connection. */
static int connect_client(void)
{
    const struct nbd_session session = {.size_bytes = UINT64_C(1) << 40, .structured = true, .allocation = true};
    struct sock sock;
    int ends[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    sock_init(&sock, loop_base(loop), ends[1], ignore_event, ignore_event, NULL);
    unsigned counted = ++metrics.connections; /* as its handshake does */
    assert_int_equal(connection_start(&sets[client_count++ % 2], &sock, "test", &session, &(struct export_user){0}, NULL), 0);
    assert_int_equal(metrics.connections, counted); /* the first loop may compare it with the limit at any moment */
    return ends[0];
}

static void put_request(char *out, enum nbd_command command, uint16_t flags, uint64_t offset, uint32_t length)
{
    be32_put(out, 0x25609513);
    be16_put(out + 4, flags);
    be16_put(out + 6, command);
    be64_put(out + 8, offset); /* the cookie */
    be64_put(out + 16, offset);
    be32_put(out + 24, length);
}

static void send_bytes(int fd, const char *p, size_t n)
{
    while (n > 0) {
        ssize_t sent = send(fd, p, n, MSG_NOSIGNAL);

        assert_true(sent > 0);
        p += sent;
        n -= (size_t)sent;
        settle();
    }
}

static void send_request(int fd, enum nbd_command command, uint16_t flags, uint64_t offset, uint32_t length)
{
    char request[NBD_REQUEST_BYTES];

    put_request(request, command, flags, offset, length);
    send_bytes(fd, request, sizeof request);
}

static ssize_t receive(int fd, char *out, size_t cap)
{
    settle();
    return recv(fd, out, cap, 0);
}

static void test_any_split_gives_the_same_writes(void **)
{
    static const uint32_t lengths[] = {1, 4096, 65535, 65536, 3, 300000, 70000, 512}, pieces[] = {65536, 27, 65537, 1, 4124, 200000};
    char *stream = malloc(MIB), *payloads[ARRAY_LEN(lengths)];
    int fd = connect_client();
    size_t total = 0;

    assert_non_null(stream);
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        put_request(stream + total, NBD_CMD_WRITE, 0, i, lengths[i]);
        payloads[i] = stream + total + NBD_REQUEST_BYTES;
        for (uint32_t k = 0; k < lengths[i]; k++)
            payloads[i][k] = (char)(k % 251 + i);
        total += NBD_REQUEST_BYTES + lengths[i];
    }
    for (size_t round = 0; round < ARRAY_LEN(pieces); round++) {
        for (size_t at = 0, i = round, n; at < total; at += n) {
            n = min_u64(pieces[i++ % ARRAY_LEN(pieces)], total - at);
            send_bytes(fd, stream + at, n);
        }
        assert_int_equal(submit_count, (round + 1) * ARRAY_LEN(lengths));
    }
    for (uint32_t i = 0; i < submit_count; i++) {
        assert_int_equal(submitted[i]->length, lengths[i % ARRAY_LEN(lengths)]);
        assert_memory_equal(submitted[i]->data, payloads[i % ARRAY_LEN(lengths)], submitted[i]->length);
    }
    free(stream);
    close(fd);
}

static void test_outcomes(void **)
{
    int fd = connect_client();
    char in[64];

    for (uint64_t i = 0; i < 3; i++)
        send_request(fd, NBD_CMD_TRIM, 0, i, 4096);
    complete(2, 0);
    complete(1, DFS_EIO);
    assert_int_equal(receive(fd, in, sizeof in), 2 * SIMPLE_REPLY_BYTES);
    assert_true(be32_get(in + 4) == NBD_OK && be64_get(in + 8) == 2);
    assert_true(be32_get(in + 20) == NBD_EIO && be64_get(in + 24) == 1);
    complete(0, DFS_ESTALE);
    assert_int_equal(receive(fd, in, sizeof in), 0); /* an unknown outcome gets no reply */
    close(fd);
}

static void test_a_broken_connection_is_cancelled(void **)
{
    int fd = connect_client();

    send_request(fd, NBD_CMD_TRIM, 0, 0, 4096);
    send_request(fd, NBD_CMD_WRITE, 0, 0, 8);
    send_bytes(fd, "half", 4);
    close(fd);
    settle();
    assert_int_equal(submit_count, 1);
    assert_int_equal(cancel_count, 1);
    assert_int_equal(metrics.connections, 1); /* the disk still has the request */
}

static void test_unread_requests_of_a_broken_connection_are_dropped(void **)
{
    char requests[1100][NBD_REQUEST_BYTES];
    int fd = connect_client();

    for (size_t i = 0; i < ARRAY_LEN(requests); i++)
        put_request(requests[i], NBD_CMD_TRIM, 0, i, 1);
    send_bytes(fd, (char *)requests, sizeof requests);
    assert_int_equal(submit_count, 1024);
    complete(0, 0);
    settle();
    assert_int_equal(submit_count, 1025);
    close(fd);
    client_count = 0; /* a disk has one loop */
    fd = connect_client();
    assert_int_equal(cancel_count, 1024); /* before the successor can write */
    complete(1, 0);
    settle();
    assert_int_equal(submit_count, 1025);
    close(fd);
}

static void test_connections_get_memory_in_turn(void **)
{
    int full = connect_client(), large = connect_client(), medium = connect_client(), small = connect_client();

    send_request(full, NBD_CMD_READ, 0, 0, 32 * MIB);
    send_request(full, NBD_CMD_READ, 0, 1, 16 * MIB);
    send_request(large, NBD_CMD_READ, 0, 2, 32 * MIB);
    send_request(medium, NBD_CMD_READ, 0, 3, MIB);
    send_request(small, NBD_CMD_READ, 0, 4, 4096);
    assert_int_equal(metrics.waiting_connections, 1); /* among new clients, the smaller requests go first */
    assert_true(submit_count == 4 && submitted[2]->offset == 3 && submitted[3]->offset == 4);
    complete(0, DFS_EIO);
    settle();
    assert_true(submit_count == 5 && submitted[4]->offset == 2);
    close(full);
    close(large);
    close(medium);
    close(small);
}

static void test_a_stalled_disk_leaves_memory_for_others(void **)
{
    int stalled[2] = {connect_client(), connect_client()}, healthy = connect_client();

    for (uint32_t i = 0; i < 32; i++)
        send_request(stalled[i % 2], NBD_CMD_READ, 0, 0, 4 * MIB);
    assert_int_equal(submit_count, 12);
    for (uint32_t i = 12; i < 15; i++) {
        char in[64];

        send_request(healthy, NBD_CMD_READ, 0, i, 8 * MIB);
        assert_true(submit_count == i + 1 && submitted[i]->offset == i);
        complete(i, DFS_EIO);
        assert_true(receive(healthy, in, sizeof in) > 0);
    }
    close(stalled[0]);
    close(stalled[1]);
    close(healthy);
}

static void test_a_stalled_client_gives_up_its_memory(void **)
{
    int stalled = connect_client(), waiting = connect_client(), slow_disk = connect_client();
    char in[1];

    send_request(stalled, NBD_CMD_WRITE, 0, 0, 32 * MIB);
    send_request(slow_disk, NBD_CMD_READ, 0, 1, 32 * MIB);
    send_request(waiting, NBD_CMD_READ, 0, 2, MIB);
    skipped_ns += UINT64_C(60000000000);
    for (int i = 0; i < 6000 && submit_count == 1; i++) { /* until the connection's timer fires */
        usleep(10000);
        settle();
    }
    assert_int_equal(submit_count, 2);
    assert_int_equal(receive(stalled, in, sizeof in), 0);
    assert_int_equal(metrics.dropped[NBD_DROP_TIMEOUT], 1);
    assert_int_equal(metrics.connections, 2);
    close(stalled);
    close(slow_disk);
    close(waiting);
}

static void test_a_stop_completes_what_was_begun(void **)
{
    int fd = connect_client();
    char in[64];

    send_request(fd, NBD_CMD_TRIM, 0, 7, 4096);
    connections_stop(&sets[0]);
    send_request(fd, NBD_CMD_TRIM, 0, 8, 4096);
    assert_true(receive(fd, in, sizeof in) == -1 && errno == EAGAIN);
    complete(0, 0);
    assert_int_equal(receive(fd, in, sizeof in), SIMPLE_REPLY_BYTES);
    assert_true(be32_get(in + 4) == NBD_OK && be64_get(in + 8) == 7);
    assert_int_equal(receive(fd, in, sizeof in), 0);
    assert_true(submit_count == 1 && cancel_count == 0);
    close(fd);
}

static void test_block_status(void **)
{
    static char in[16384];
    const char *extents = in + 24;
    int fd = connect_client();

    send_request(fd, NBD_CMD_BLOCK_STATUS, 0, 100, 16384);
    complete(0, 0);
    assert_int_equal(receive(fd, in, sizeof in), 24 + 3 * NBD_EXTENT_BYTES);
    assert_true(be32_get(extents) == 8092 && be32_get(extents + 4) == 0);
    assert_true(be32_get(extents + 8) == 8192 && be32_get(extents + 12) == 3);
    assert_true(be32_get(extents + 16) == 100 && be32_get(extents + 20) == 0);

    send_request(fd, NBD_CMD_BLOCK_STATUS, NBD_CMD_FLAG_REQ_ONE, 8192, MIB);
    complete(1, 0);
    assert_int_equal(receive(fd, in, sizeof in), 24 + NBD_EXTENT_BYTES);
    assert_true(be32_get(extents) == 8192 && be32_get(extents + 4) == 3);

    send_request(fd, NBD_CMD_BLOCK_STATUS, 0, 0, UINT32_MAX);
    complete(2, 0);
    assert_int_equal(receive(fd, in, sizeof in), 24 + 1024 * NBD_EXTENT_BYTES);

    send_request(fd, NBD_CMD_BLOCK_STATUS, 0, 1u << 30, UINT32_MAX);
    complete(3, 0);
    assert_int_equal(receive(fd, in, sizeof in), 24 + NBD_EXTENT_BYTES);
    assert_int_equal(be32_get(extents), 4096 * 4096); /* the number of lookups is bounded */
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_any_split_gives_the_same_writes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_outcomes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_broken_connection_is_cancelled, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unread_requests_of_a_broken_connection_are_dropped, setup, teardown),
        cmocka_unit_test_setup_teardown(test_connections_get_memory_in_turn, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_stalled_disk_leaves_memory_for_others, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_stalled_client_gives_up_its_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_stop_completes_what_was_begun, setup, teardown),
        cmocka_unit_test_setup_teardown(test_block_status, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
