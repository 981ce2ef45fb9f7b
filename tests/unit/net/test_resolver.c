/* A name is resolved again when its address stops accepting connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "net/client/resolver.h"
#include "net/listener.h"
#include "net/sys/sock.h"

#define CALL_EVERY_MS 50u

struct world {
    struct loop *loop;
    struct http_client *http;
    struct resolver *resolver;
    struct addr *name;
    struct loop_timer timer;
    uint32_t calls;
    bool is_reached;
};

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *)
{
    ((struct world *)arg)->is_reached = true;
    sock_drop(fd);
    loop_stop(loop);
}

static void on_done(void *, struct http_call *, int, int)
{
}

static void call_again(void *arg)
{
    static const struct http_call_ops ops = {.on_done = on_done};
    struct world *w = arg;
    struct http_call_request request = {.addr = w->name, .method = HTTP_GET, .target = BYTES_LIT("/"), .ops = &ops};

    resolver_touch(w->resolver, w->name);
    assert_int_equal(http_call_start(w->http, &request, NULL), 0);
    if (++w->calls == RESOLVER_REFRESH_MS / 2 / CALL_EVERY_MS)
        loop_stop(w->loop);
    loop_timer_set(&w->timer, CALL_EVERY_MS);
}

static void a_server_is_found_at_its_new_address(void **)
{
    struct world w = {0};
    struct http_client_options http;
    struct listener *server;
    char text[ADDR_TEXT_MAX];
    struct addr old;

    assert_int_equal(loop_new("test", &w.loop), 0);
    const struct listener_options listen = {
        .accept_loop = w.loop, .loops = &w.loop, .loop_count = 1, .host = "127.0.0.1", .on_accept = on_accept, .arg = &w,
    };
    assert_int_equal(listener_new(&listen, &server), 0);
    http_client_options_init(&http);
    http.loop = w.loop;
    assert_int_equal(http_client_new(&http, &w.http), 0);
    assert_int_equal(resolver_new(w.loop, w.http, &w.resolver), 0);
    snprintf(text, sizeof text, "localhost:%u", listener_port(server));
    assert_int_equal(resolver_get(w.resolver, bytes_str(text), ADDR_OF_VOLUME_SERVER, RESOLVER_BLOCK, &w.name), 0);
    snprintf(text, sizeof text, "127.0.0.2:%u", listener_port(server));
    assert_int_equal(addr_parse(bytes_str(text), &old), 0);
    assert_int_equal(http_client_set_address(w.http, w.name, &old), 0);

    loop_timer_init(&w.timer, w.loop, call_again, &w);
    loop_timer_set(&w.timer, 0);
    loop_run(w.loop);
    assert_true(w.is_reached && w.calls > 1);

    loop_timer_release(&w.timer);
    resolver_free(w.resolver);
    http_client_free(w.http);
    listener_free(server);
    loop_free(w.loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_server_is_found_at_its_new_address)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
