/* One acceptor deals sockets to loops.
 *
 * SO_REUSEPORT spreads few clients badly (up to 3/4 of 16 keep-alive clients on one of two loops), so one loop accepts and
 * hands each socket over by mailbox: to the loop that has the fewest, where the owner says how many each has, else in turn.
 * A spare descriptor is kept so that at EMFILE a connection is accepted and closed instead of spinning. */
#ifndef DFS_NET_LISTENER_H
#define DFS_NET_LISTENER_H

#include <stdint.h>
#include <sys/socket.h>

#include "needle/bytes.h"
#include "net/ip_quota.h"
#include "net/sys/loop.h"

struct listener;

struct listener_options {
    struct loop *accept_loop;
    struct loop *const *loops; /* where connections live; borrowed for the listener's life */
    uint32_t loop_count;
    const char *host; /* numeric, or a name for all its addresses; NULL, "", "0.0.0.0" or "::" = every address, IPv4 and IPv6 */
    uint16_t port;
    const char *unix_path; /* instead of host and port, unless NULL: see sock_listen_unix(); errno has the cause of an error */
    /* On the chosen loop.  fd is non-blocking, close-on-exec, TCP_NODELAY; taken. */
    void (*on_accept)(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer);
    /* Connections that loop number `loop` has now; sockets on their way to it are counted by the listener itself.  NULL: dealt in
     * turn.  Accept loop. */
    uint32_t (*load)(void *arg, uint32_t loop);
    /* With load: sockets of clients on this machine go to the first loop that has fewer connections than this.  Such clients need
     * the processors themselves, and few connections on many loops cost more changes of threads than they gain.  0: never. */
    uint32_t gather_local;
    /* If the system's congestion control is BBR, clients on this machine get Reno instead.  BBR paces with a timer for each packet,
     * which can cost as much as the rest of sending a file, and protects no network here. */
    bool unpaced_local;
    /* Each socket that on_accept gets has entered these, and the owner makes it leave.  NULL: nobody counts. */
    struct ip_quota *ip_quota;
    /* This many at the end of `loops`, fewer than all, get the connections that exceed their quota, and no others. */
    uint32_t low_priority_loops;
    /* Unless it is empty, the first loop gets the connections that do not begin with this text (net/peeker.h), and the
     * others share those that do.  At most `undecided_max` wait for their first bytes; further ones go to the first loop. */
    struct bytes prefix;
    uint32_t undecided_max;
    void *arg;
};

/* Binds and listens at once (SO_REUSEADDR, backlog 4096), accepts once the loop runs.  Before that, or on its thread.
 * DFS_EBUSY: address in use; DFS_EDENIED; DFS_EINVAL: host does not resolve.  The caller logs these, and names the option
 * to blame.  Of a name one address is enough: the others are logged, and tried again for as long as the listener runs. */
int listener_new(const struct listener_options *opts, struct listener **out);

/* False if the host does not resolve to an address of this machine.  May block on DNS.  Any thread. */
bool listener_can_bind(const char *host);

/* The port listened on: the one given, or what the kernel chose for port 0.  0 once stopped. */
uint16_t listener_port(const struct listener *l);

/* The connections that wait for their first bytes.  Any thread. */
uint32_t listener_undecided(const struct listener *l);

/* For the caller's log line: "address already in use" for DFS_EBUSY, else the text of the code.  Static. */
const char *listener_error_text(int rc);

/* Stop accepting (connections stay).  Accept loop's thread, or before it runs / after it ended. */
void listener_stop(struct listener *l);
/* Sockets on their way to a loop are still delivered; see loop_run_posted(). */
void listener_free(struct listener *l);

#endif
