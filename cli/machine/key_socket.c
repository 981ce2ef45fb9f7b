/* Both ends of the socket.  The daemon reads nothing, writes the path, and closes. */
#include "cli/machine/key_socket.h"

#include <errno.h>
#include <event2/event.h>
#include <poll.h>
#include <sodium.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/sys/disk.h"
#include "net/sys/sock.h"

#define DAEMONS_MAX 8u /* that listen for one port */
#define BACKLOG     128
#define TIMEOUT_MS  1000

struct address {
    struct sockaddr_un un;
    socklen_t bytes;
};

static struct address address_of(uint16_t port, unsigned number)
{
    struct address a = {.un.sun_family = AF_UNIX};
    int n = snprintf(a.un.sun_path + 1, sizeof a.un.sun_path - 1, "dfs-key/%u/%u", port, number);

    a.bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
    return a;
}

/* ---- the daemon ---- */

static void on_client(evutil_socket_t listening, short what, void *arg)
{
    struct key_socket *s = arg;
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    (void)what;
    if (fd == -1 && (errno == EMFILE || errno == ENFILE)) /* the connection stays in the queue, and would keep the loop busy */
        key_socket_close(s);
    if (fd == -1)
        return;
    (void)send(fd, s->path, strlen(s->path), MSG_NOSIGNAL | MSG_DONTWAIT); /* the command may have given up */
    close(fd);
}

void key_socket_open(struct key_socket *s, struct loop *loop, const char *masters)
{
    struct addr first;
    int fd = -1;

    if (addr_parse(bytes_of(masters, strcspn(masters, ",")), &first) != 0 ||
        (s->path[0] == '\0' && realpath(dfs_key_path(), s->path) == NULL)) {
        s->path[0] = '\0';
        return;
    }
    for (unsigned i = 0; fd == -1 && i < DAEMONS_MAX; i++) {
        const struct address at = address_of(first.port, i);

        fd = sock_listen((const struct sockaddr *)&at.un, at.bytes, BACKLOG);
    }
    if (fd == -1)
        return;
    s->is_open = true;
    event_assign(&s->event, loop_base(loop), fd, EV_READ | EV_PERSIST, on_client, s);
    event_add(&s->event, NULL);
}

void key_socket_close(struct key_socket *s)
{
    if (!s->is_open)
        return;
    s->is_open = false;
    event_del(&s->event);
    close(event_get_fd(&s->event));
}

/* ---- the other end ---- */

struct search {
    bool trusts_all;
    struct dfs_key *key;
    char *path;
};

/* An abstract socket has no owner, so anybody could have taken its name. */
static bool receive_path(int fd, const struct search *s)
{
    struct pollfd wanted = {.fd = fd, .events = POLLIN};
    struct ucred peer;
    struct stat st;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0 ||
        !(s->trusts_all || peer.uid == 0 || peer.uid == geteuid()) || poll(&wanted, 1, TIMEOUT_MS) != 1)
        return false;
    ssize_t n = recv(fd, s->path, PATH_MAX - 1, 0);

    s->path[n > 0 ? n : 0] = '\0';
    return disk_stat(s->path, &st) == 0 && (peer.uid == 0 || st.st_uid == peer.uid);
}

/* A cluster on loopback is not the one at another address, although their ports are equal. */
static bool may_belong_to(const struct dfs_key *k, const struct addr *master)
{
    struct addr known;
    bool is_local = k->shared.master_count != 0 && addr_parse(bytes_str(k->shared.masters[0].address), &known) == 0 &&
                    addr_text_is_loopback(known.host);

    return k->shared.keys.count != 0 && (!is_local || addr_text_is_loopback(master->host));
}

static int ask_daemons_of(struct bytes master, void *arg)
{
    const struct search *s = arg;
    bool is_found = false;
    struct addr a;

    for (unsigned i = 0; !is_found && i < DAEMONS_MAX && addr_parse(master, &a) == 0; i++) {
        const struct address to = address_of(a.port, i);
        int fd = sock_new(AF_UNIX);

        if (fd == -1)
            return 0;
        is_found = connect(fd, (const struct sockaddr *)&to.un, to.bytes) == 0 && receive_path(fd, s) &&
                   dfs_key_read(s->path, s->key) == 0 && may_belong_to(s->key, &a);
        close(fd);
    }
    return is_found;
}

bool key_socket_find(const char *masters, bool trusts_all, struct dfs_key *out, char path[PATH_MAX])
{
    bool is_found = addr_list_each(bytes_str(masters), ask_daemons_of, &(struct search){trusts_all, out, path}) != 0;

    if (!is_found)
        sodium_memzero(out, sizeof *out);
    return is_found;
}
