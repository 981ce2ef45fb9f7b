/* Both ends of the socket over which a daemon predicts its reload.  The response is the texts of the prediction, each with a NUL.
 */
#include "cli/daemon/reload_socket.h"

#include <errno.h>
#include <event2/event.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "conf/ini.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "net/sys/disk.h"
#include "net/sys/sock.h"

#define DAEMONS_MAX 8u /* with one file and one command */
#define BACKLOG     8
#define TIMEOUT_S   10

struct address {
    struct sockaddr_un un;
    socklen_t bytes;
};

/* An editor replaces the file, so it is identified by its directory and its name.  Returns false if there is no file. */
static bool address_of(const struct config *c, enum command_id daemon, unsigned number, struct address *out)
{
    const char *file = c->ini_path != NULL ? c->ini_path : c->common.options_file;
    char dir[PATH_MAX], base[PATH_MAX];
    struct stat st;

    if (file == NULL || file[0] == '\0' || !ini_can_be_read_again(file))
        return false;
    snprintf(dir, sizeof dir, "%s", file);
    snprintf(base, sizeof base, "%s", file);
    if (disk_stat(dirname(dir), &st) != 0)
        return false;
    const char *name = basename(base);
    out->un = (struct sockaddr_un){.sun_family = AF_UNIX};
    int n = snprintf(out->un.sun_path + 1, sizeof out->un.sun_path - 1, "dfs-reload/%" PRIx64 "-%" PRIx64 "-%" PRIx32 "/%s/%u",
                     (uint64_t)st.st_dev, (uint64_t)st.st_ino, crc32c(0, name, strlen(name)), command_table[daemon].name, number);
    out->bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
    return true;
}

/* An abstract socket has no owner and no mode.  Root may ask any daemon, and anybody else has to do only with root and itself. */
static bool is_trusted(int fd, bool trusts_all)
{
    struct ucred peer;
    socklen_t bytes = sizeof peer;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) != 0)
        return false;
    return trusts_all || peer.uid == 0 || peer.uid == geteuid();
}

/* ---- the daemon ---- */

static void respond(int fd, const struct reload_prediction *p)
{
    char response[sizeof *p];
    int n =
        snprintf(response, sizeof response, "%s%c%s%c%s%c%s", p->unknown, '\0', p->options, '\0', p->security, '\0', p->restart);

    (void)send(fd, response, (size_t)n + 1, MSG_NOSIGNAL | MSG_DONTWAIT); /* the command may have given up */
    close(fd);
}

static void on_predicted(const struct reload_prediction *p, void *arg)
{
    struct reload_socket *s = arg;

    if (!s->is_open)
        return;
    respond(s->client_fd, p);
    s->client_fd = -1;
    event_add(&s->event, NULL);
}

static void on_client(evutil_socket_t listening, short, void *arg)
{
    static const struct reload_prediction denied = {.unknown = "only root and the daemon's user may ask it"};
    struct reload_socket *s = arg;
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd == -1 && (errno == EMFILE || errno == ENFILE)) /* the connection stays in the queue, and would keep the loop busy */
        reload_socket_close(s);
    if (fd == -1)
        return;
    if (!is_trusted(fd, false)) {
        respond(fd, &denied);
        return;
    }
    s->client_fd = fd;
    event_del(&s->event);
    reload_predict(s->reload, on_predicted, s);
}

void reload_socket_open(struct reload_socket *s, struct reload *r)
{
    struct address at;

    *s = (struct reload_socket){.reload = r, .fd = -1, .client_fd = -1};
    for (unsigned i = 0; s->fd == -1 && i < DAEMONS_MAX && address_of(r->started, r->started->cmd, i, &at); i++)
        s->fd = sock_listen((const struct sockaddr *)&at.un, at.bytes, BACKLOG);
    if (s->fd == -1)
        return;
    s->is_open = true;
    event_assign(&s->event, loop_base(r->loop), s->fd, EV_READ | EV_PERSIST, on_client, s);
    event_add(&s->event, NULL);
}

void reload_socket_close(struct reload_socket *s)
{
    if (!s->is_open)
        return;
    s->is_open = false;
    event_del(&s->event);
    close(s->fd);
    if (s->client_fd != -1)
        close(s->client_fd);
}

/* ---- the command ---- */

static const char *take_text(const char *from, char out[RELOAD_TEXT_MAX])
{
    snprintf(out, RELOAD_TEXT_MAX, "%s", from);
    return from + strlen(from) + 1;
}

static void receive(int fd, struct reload_prediction *p)
{
    char response[sizeof *p + 4] = ""; /* a response that is cut short ends with empty texts */
    struct pollfd wanted = {.fd = fd, .events = POLLIN};

    if (!is_trusted(fd, geteuid() == 0)) {
        take_text("only root and the daemon's user may ask it", p->unknown);
        return;
    }
    if (poll(&wanted, 1, TIMEOUT_S * 1000) != 1 || recv(fd, response, sizeof *p, 0) <= 0) {
        take_text("the daemon has not responded", p->unknown);
        return;
    }
    const char *next = take_text(response, p->unknown);
    next = take_text(next, p->options);
    next = take_text(next, p->security);
    take_text(next, p->restart);
}

void reload_socket_ask(const struct config *c, enum command_id daemon, void (*fn)(const struct reload_prediction *p, void *arg),
                       void *arg)
{
    struct address to;

    for (unsigned i = 0; i < DAEMONS_MAX && address_of(c, daemon, i, &to); i++) {
        struct reload_prediction p = {0};
        int fd = sock_new(AF_UNIX);

        if (fd == -1)
            return;
        if (connect(fd, (const struct sockaddr *)&to.un, to.bytes) == 0) {
            receive(fd, &p);
            fn(&p, arg);
        }
        close(fd);
    }
}
