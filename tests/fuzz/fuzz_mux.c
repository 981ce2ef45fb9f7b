/* A multiplexed connection. The first byte chooses the side and the size of the portions, and the rest is what the other side
 * sends before it closes. Every channel must then end. The first byte that an owner reads tells it what to do. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/mux.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define CLIENT_CHANNELS 4u

static struct loop *loop;
static uint32_t owners;

static void on_recv(evutil_socket_t, short, void *arg)
{
    struct sock *s = arg;
    char buf[512];
    ssize_t n = sock_recv(s, buf, sizeof buf);

    CHECK(n != -1 || errno != EAGAIN);
    if (n > 0)
        (void)sock_send(s, buf, (size_t)n);
    if (n > 0 && buf[0] != 'c' && buf[0] != 'r')
        return;
    sock_close(s, n > 0 && buf[0] == 'r');
    free(s);
    owners--;
}

static struct sock *new_owner(void)
{
    struct sock *s = malloc(sizeof *s);

    CHECK(s != NULL);
    owners++;
    return s;
}

static bool on_accept(void *, const struct sock *, struct mux_channel *channel)
{
    if (owners == MUX_CHANNELS_MAX / 2)
        return false;
    struct sock *s = new_owner();
    mux_attach(channel, s, on_recv, on_recv, s);
    CHECK(sock_wait_recv(s, true));
    return true;
}

static void step(void)
{
    event_base_loop(loop_base(loop), EVLOOP_NONBLOCK | EVLOOP_ONCE);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mux *mux = NULL;
    int fds[2];

    if (size == 0 || size > 65536)
        return 0;
    CHECK(loop != NULL || loop_new("fuzz", &loop) == 0);
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0);
    struct sock *first = new_owner();
    sock_init(first, loop_base(loop), fds[0], on_recv, on_recv, first);
    CHECK((data[0] & 1) != 0 ? mux_start_client(first, loop, &mux) : mux_start_server(first, loop, on_accept, NULL));
    while (mux != NULL && owners < CLIENT_CHANNELS)
        on_accept(NULL, NULL, mux_open(mux));
    size_t portion = (size_t)1 << (data[0] >> 1 & 15);
    for (size_t at = 1; at < size && owners > 0; at += portion) {
        (void)send(fds[1], data + at, min_u64(portion, size - at), MSG_NOSIGNAL);
        step();
    }
    close(fds[1]);
    while (owners > 0)
        step();
    CHECK(mux == NULL);
    return 0;
}
