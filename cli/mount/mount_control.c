/* Accepts commands, commits for them, and tells them how that goes. */
#include "cli/mount/mount_control.h"

#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/mount/mount_socket.h"
#include "gateway/fs/mount/mount.h"
#include "needle/check.h"

#define CLIENTS_MAX 1024u /* with those that have left during an outage; further ones are disconnected */
#define TICK_MS     500u

struct control_client {
    struct mount_control *control;
    LIST_ENTRY(control_client) link;
    struct event *readable; /* NULL once the command has left */
    struct mount_request request;
    bool is_committing; /* the mount has the request */
    bool is_waiting;    /* for that, or for the end of the process */
};

static void close_event(struct event *e)
{
    int fd = event_get_fd(e);

    event_free(e);
    close(fd);
}

static void tell(const struct control_client *client, struct mount_message message)
{
    if (client->readable != NULL)
        mount_socket_send(event_get_fd(client->readable), message);
}

/* The client stays while the mount has its request. */
static void drop(struct control_client *client)
{
    if (client->readable != NULL)
        close_event(client->readable);
    client->readable = NULL;
    if (client->is_committing)
        return;
    client->control->client_count--;
    LIST_REMOVE(client, link);
    free(client);
}

/* ---- requests ---- */

static void report_progress(const struct control_client *client)
{
    const struct mount *m = client->control->mount;

    if (!client->is_waiting)
        return;
    tell(client,
         (struct mount_message){.kind = MOUNT_WAITING, .dirty_bytes = mount_dirty_bytes(m), .stalled_ms = mount_stalled_ms(m)});
}

static void on_committed(struct mount_request *r, int error)
{
    struct control_client *client = CONTAINER_OF(r, struct control_client, request);

    client->is_committing = false;
    client->is_waiting = false;
    tell(client, (struct mount_message){.kind = MOUNT_COMMITTED, .error = error});
    if (client->readable == NULL)
        drop(client);
}

static void on_readable(evutil_socket_t fd, short, void *arg)
{
    struct control_client *client = arg;
    struct mount_control *c = client->control;
    struct mount_message message;
    int error = mount_socket_receive(fd, &message);

    if (error == EAGAIN)
        return;
    if (error != 0 || client->is_waiting || (message.kind != MOUNT_COMMIT && message.kind != MOUNT_STOP_BUFFERING)) {
        drop(client);
        return;
    }
    client->is_waiting = true;
    if (!fuse_server_has_ended(c->server)) {
        if (message.kind == MOUNT_STOP_BUFFERING)
            mount_stop_buffering(c->mount);
        client->is_committing = true;
        client->request = (struct mount_request){.done = on_committed};
        mount_commit(c->mount, &client->request);
    }
    report_progress(client);
    if (!loop_timer_pending(&c->tick))
        loop_timer_set(&c->tick, TICK_MS);
}

static void on_tick(void *arg)
{
    struct mount_control *c = arg;
    const struct control_client *client;

    LIST_FOREACH (client, &c->clients, link)
        report_progress(client);
    if (c->client_count != 0)
        loop_timer_set(&c->tick, TICK_MS);
    (void)event_add(c->listener, NULL);
}

/* ---- connections ---- */

static void add_client(struct mount_control *c, int fd)
{
    struct control_client *client = NULL;

    if (c->client_count < CLIENTS_MAX && mount_socket_is_trusted(fd, geteuid()))
        client = calloc(1, sizeof *client);
    if (client != NULL)
        client->readable = event_new(loop_base(c->loop), fd, EV_READ | EV_PERSIST, on_readable, client);
    if (client == NULL || client->readable == NULL) {
        free(client);
        close(fd);
        return;
    }
    client->control = c;
    c->client_count++;
    LIST_INSERT_HEAD(&c->clients, client, link);
    if (event_add(client->readable, NULL) != 0)
        drop(client);
}

/* Returns whether a command was waiting. */
static bool accept_one(struct mount_control *c)
{
    int fd = accept4(event_get_fd(c->listener), NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd != -1)
        add_client(c, fd);
    return fd != -1;
}

/* Without a free descriptor the listener would stay readable, so it pauses until the next tick. */
static void on_connection(evutil_socket_t, short, void *arg)
{
    struct mount_control *c = arg;

    if (accept_one(c))
        return;
    (void)event_del(c->listener);
    loop_timer_set(&c->tick, TICK_MS);
}

int mount_control_start(struct mount_control *c, struct loop *loop, struct mount *m, const struct fuse_server *server)
{
    int fd = mount_socket_listen(fuse_server_connection(server));

    if (fd == -1)
        return errno;
    *c = (struct mount_control){.loop = loop, .mount = m, .server = server};
    c->listener = event_new(loop_base(loop), fd, EV_READ | EV_PERSIST, on_connection, c);
    if (c->listener == NULL) {
        close(fd);
        return ENOMEM;
    }
    loop_timer_init(&c->tick, loop, on_tick, c);
    return event_add(c->listener, NULL) == 0 ? 0 : ENOMEM;
}

void mount_control_end(struct mount_control *c, int error)
{
    if (c->listener == NULL)
        return;
    for (uint32_t i = 0; i < CLIENTS_MAX; i++)
        if (!accept_one(c))
            break;
    close_event(c->listener);
    loop_timer_release(&c->tick);
    for (struct control_client *client = LIST_FIRST(&c->clients), *next; client != NULL; client = next) {
        next = LIST_NEXT(client, link);
        tell(client, (struct mount_message){.kind = MOUNT_STOPPED, .error = error});
        client->is_committing = false;
        drop(client);
    }
}
