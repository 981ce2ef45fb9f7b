/* Both ends of the socket.  The daemon reads nothing, writes the path, and closes. */
#include "cli/machine/key_socket.h"

#include <errno.h>
#include <event2/event.h>
#include <poll.h>
#include <pwd.h>
#include <sodium.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/un.h>
#include <unistd.h>

#include "conf/owner.h"
#include "master/raft/members.h"
#include "net/client/master_start.h"
#include "net/sys/disk.h"
#include "net/sys/sock.h"
#include "net/text/ascii.h"

#define DAEMONS_MAX    8u /* that listen for one port */
#define BACKLOG        128
#define TIMEOUT_MS     1000
#define THIS_DIRECTORY 0 /* in place of a port */
#define UNKNOWN_FIT    (-1)

struct address {
    struct sockaddr_un un;
    socklen_t bytes;
};

static struct address address_of(uint16_t port, unsigned number)
{
    struct address a = {.un.sun_family = AF_UNIX};
    char *name = a.un.sun_path + 1;
    size_t cap = sizeof a.un.sun_path - 1;
    struct stat here;
    int n = port == THIS_DIRECTORY && disk_stat(".", &here) == 0
                ? snprintf(name, cap, "dfs-key/%ju.%ju/%u", (uintmax_t)here.st_dev, (uintmax_t)here.st_ino, number)
                : snprintf(name, cap, "dfs-key/%u/%u", port, number);

    a.bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
    return a;
}

/* ---- the daemon ---- */

static void on_client(evutil_socket_t listening, short, void *arg)
{
    struct key_socket *s = arg;
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd == -1 && (errno == EMFILE || errno == ENFILE)) /* the connection stays in the queue, and would keep the loop busy */
        key_socket_close(s);
    if (fd == -1)
        return;
    (void)send(fd, s->path, strlen(s->path), MSG_NOSIGNAL | MSG_DONTWAIT); /* the command may have given up */
    close(fd);
}

static void listen_at(struct key_socket *s, struct loop *loop, uint16_t port)
{
    int fd = -1;

    for (unsigned i = 0; fd == -1 && i < DAEMONS_MAX; i++) {
        const struct address at = address_of(port, i);

        fd = sock_listen((const struct sockaddr *)&at.un, at.bytes, BACKLOG);
    }
    if (fd == -1)
        return;
    event_assign(&s->events[s->count], loop_base(loop), fd, EV_READ | EV_PERSIST, on_client, s);
    event_add(&s->events[s->count++], NULL);
}

void key_socket_open(struct key_socket *s, struct loop *loop, const char *masters, uint16_t server_port)
{
    struct addr first;

    if (addr_parse(bytes_of(masters, strcspn(masters, ",")), &first) != 0 ||
        (s->path[0] == '\0' && realpath(dfs_key_path(), s->path) == NULL)) {
        s->path[0] = '\0';
        return;
    }
    listen_at(s, loop, first.port);
    if (s->count != 0) /* otherwise the caller tries again */
        listen_at(s, loop, THIS_DIRECTORY);
    if (s->count != 0 && server_port != 0)
        listen_at(s, loop, server_port);
}

void key_socket_close(struct key_socket *s)
{
    for (; s->count != 0; s->count--) {
        event_del(&s->events[s->count - 1]);
        close(event_get_fd(&s->events[s->count - 1]));
    }
}

/* ---- which cluster a file belongs to ---- */

static bool is_equal(struct addr *given, struct addr *known)
{
    return strcmp(given->host, known->host) == 0;
}

/* A host that has been looked up may be a list. */
static bool resolves_alike(struct addr *given, struct addr *known)
{
    if (addr_look_up(given) != 0 || addr_look_up(known) != 0)
        return false;
    for (struct bytes of_given = bytes_str(given->host), x; bytes_split(&of_given, ',', &x);)
        for (struct bytes of_known = bytes_str(known->host), y; bytes_split(&of_known, ',', &y);)
            if (bytes_eq(x, y))
                return true;
    return false;
}

static bool may_stand_for(struct addr *given, struct addr *known)
{
    return addr_text_is_loopback(given->host) && !addr_text_is_loopback(known->host);
}

/* A cluster on loopback is not the one at another address, although their ports are equal. */
static bool is_out_of_reach(struct addr *given, struct addr *known)
{
    return may_stand_for(known, given);
}

struct match {
    const struct shared_secrets *file;
    bool (*test)(struct addr *given, struct addr *known);
};

static int is_listed(struct bytes master, void *arg)
{
    const struct match *match = arg;
    struct addr given, known;

    for (uint32_t i = 0; i < match->file->master_count; i++)
        if (addr_parse(master, &given) == 0 && addr_parse(bytes_str(match->file->masters[i].address), &known) == 0 &&
            given.port == known.port && match->test(&given, &known))
            return 1;
    return 0;
}

/* Whether one of the masters has the port of one that the file lists, and their hosts pass the test. */
static bool lists(const struct dfs_key *k, const char *masters, bool (*test)(struct addr *given, struct addr *known))
{
    return addr_list_each(bytes_str(masters), is_listed, &(struct match){&k->shared, test}) != 0;
}

int key_file_fit(const struct dfs_key *k, const char *masters)
{
    return lists(k, masters, is_equal) || lists(k, masters, resolves_alike) ? 2 : lists(k, masters, may_stand_for);
}

/* One file may have missed rotations, or a restore at the same address. */
static bool are_of_one_cluster(const struct dfs_key *a, const struct dfs_key *b)
{
    for (const struct known_master *m = a->shared.masters; m < a->shared.masters + a->shared.master_count; m++)
        if (shared_secrets_master(&b->shared, m->public_key) != NULL || lists(b, m->address, is_equal))
            return true;
    return sodium_memcmp(a->shared.keys.keys[0], b->shared.keys.keys[0], KEYRING_KEY_BYTES) == 0;
}

/* Of the files of one cluster, the first stays.  A fit needs name lookups, so it is computed only if two clusters compete. */
static void consider(struct key_search *s, const char *path)
{
    struct dfs_key k;
    bool is_usable = dfs_key_read(path, &k) == 0 && k.shared.keys.count != 0 && k.removed_s == 0 &&
                     (!lists(&k, s->masters, is_out_of_reach) || lists(&k, s->masters, is_equal));

    if (is_usable && (s->path[0] == '\0' || !are_of_one_cluster(&k, &s->key))) {
        bool is_first = s->path[0] == '\0';
        int fit = is_first || s->are_default ? UNKNOWN_FIT : key_file_fit(&k, s->masters);

        if (fit != UNKNOWN_FIT && s->fit == UNKNOWN_FIT)
            s->fit = key_file_fit(&s->key, s->masters);
        if (is_first || fit > s->fit) {
            s->key = k;
            s->fit = fit;
            snprintf(s->path, sizeof s->path, "%s", path);
            s->is_own_file = path == s->own_file;
            s->rival[0] = '\0';
        } else if (fit == s->fit) {
            snprintf(s->rival, sizeof s->rival, "%s (%s)", master_name(k.shared.masters[0].address).text, path);
        }
    }
    sodium_memzero(&k, sizeof k);
}

/* ---- the other end ---- */

/* An abstract socket has no owner, so anybody could have taken its name. */
static bool is_believed(uid_t uid, bool by_daemon)
{
    struct passwd entry, *service = NULL;
    char texts[4096];
    struct stat here;
    uint64_t of_sudo;

    if (uid == 0 || uid == geteuid() || by_daemon)
        return uid == 0 || uid == geteuid();
    if (getpwnam_r(SERVICE_USER, &entry, texts, sizeof texts, &service) == 0 && service != NULL && service->pw_uid == uid)
        return true;
    return geteuid() == 0 && ((bytes_u64(bytes_str(getenv("SUDO_UID") ?: ""), &of_sudo) && of_sudo == uid) ||
                              (disk_stat(".", &here) == 0 && here.st_uid == uid));
}

static bool receive_path(int fd, enum key_trust trust, char path[PATH_MAX])
{
    struct pollfd wanted = {.fd = fd, .events = POLLIN};
    struct ucred peer;
    struct stat st;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0 ||
        is_believed(peer.uid, trust == TRUST_OF_DAEMON) == (trust == TRUST_OTHERS) || poll(&wanted, 1, TIMEOUT_MS) != 1)
        return false;
    ssize_t n = recv(fd, path, PATH_MAX - 1, 0);

    path[n > 0 ? n : 0] = '\0';
    return disk_stat(path, &st) == 0 && S_ISREG(st.st_mode) && (peer.uid == 0 || st.st_uid == peer.uid);
}

/* No other cluster can have a master that was named and is listed, so a daemon that hangs need not be waited for then. */
static bool is_settled(const struct key_search *s)
{
    return s->path[0] != '\0' && s->rival[0] == '\0' && !s->are_default && lists(&s->key, s->masters, is_equal);
}

static void ask_daemons_at(struct key_search *s, uint16_t port)
{
    char path[PATH_MAX];

    for (unsigned i = 0; i < DAEMONS_MAX && !is_settled(s); i++) {
        const struct address to = address_of(port, i);
        int fd = sock_new(AF_UNIX);

        if (fd == -1)
            return;
        if (connect(fd, (const struct sockaddr *)&to.un, to.bytes) == 0 && receive_path(fd, s->trust, path))
            consider(s, path);
        close(fd);
    }
}

static int ask_daemons_of(struct bytes master, void *arg)
{
    struct key_search *s = arg;
    struct addr a;

    if (addr_parse(master, &a) == 0 && a.port != s->asked_port)
        ask_daemons_at(s, s->asked_port = a.port);
    return 0;
}

bool key_socket_find(struct key_search *s)
{
    addr_list_each(bytes_str(s->masters), ask_daemons_of, s);
    /* A cluster without a generated key has no socket, and must not lose its commands to another one. */
    if (s->are_default && (s->path[0] != '\0' || servers_all_refuse(s->masters)))
        ask_daemons_at(s, THIS_DIRECTORY);
    if (s->own_file != NULL && !is_settled(s))
        consider(s, s->own_file);
    return s->path[0] != '\0' && s->rival[0] == '\0';
}
