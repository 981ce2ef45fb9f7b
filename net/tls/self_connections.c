/* A list of the handshakes that this process has begun as a client.  The kernel gives no two open connections the same four
 * addresses and ports, so a match identifies the other end. */
#include "net/tls/self_connections.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "net/sys/sock.h"

static atomic_bool is_enabled;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, self_connection) offers;

static bool read_ends(int fd, union addr_socket *local, union addr_socket *remote)
{
    struct sockaddr_storage ours = {0}, theirs = {0};

    if (sock_name(fd, &ours) == -1 || sock_other_name(fd, &theirs) == -1)
        return false;
    memcpy(local, &ours, sizeof *local);
    memcpy(remote, &theirs, sizeof *remote);
    return true;
}

static bool is_same_end(const union addr_socket *a, const union addr_socket *b)
{
    return memcmp(a, b, addr_socket_len(a)) == 0;
}

void self_connections_enable(void)
{
    is_enabled = true;
}

void self_connection_offer(struct self_connection *c, int fd)
{
    if (!is_enabled || !read_ends(fd, &c->client, &c->server))
        return;
    c->is_offered = true;
    pthread_mutex_lock(&lock);
    LIST_INSERT_HEAD(&offers, c, link);
    pthread_mutex_unlock(&lock);
}

bool self_connection_claim(int fd)
{
    union addr_socket client, server;

    if (!is_enabled || !read_ends(fd, &server, &client))
        return false;
    pthread_mutex_lock(&lock);
    struct self_connection *c = LIST_FIRST(&offers);
    while (c != NULL && !(is_same_end(&c->client, &client) && is_same_end(&c->server, &server)))
        c = LIST_NEXT(c, link);
    bool is_found = c != NULL;
    if (is_found)
        c->is_claimed = true;
    pthread_mutex_unlock(&lock);
    return is_found;
}

bool self_connection_withdraw(struct self_connection *c)
{
    if (!c->is_offered)
        return false;
    pthread_mutex_lock(&lock);
    LIST_REMOVE(c, link);
    pthread_mutex_unlock(&lock);
    c->is_offered = false;
    return c->is_claimed;
}
