/* poll(), select() and epoll.  The kernel is asked only about the descriptors that it manages, and never made to wait. */
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/select.h>

#include "tests/sim/preload.h"

#define ALWAYS_REPORTED (POLLERR | POLLHUP | POLLNVAL)

struct interest {
    int fd;
    uint32_t generation; /* of the descriptor; closing that removes the interest */
    struct epoll_event event;
    uint64_t reported_changes; /* for EPOLLET */
};

struct epoll_set {
    struct interest *interests;
    size_t count, capacity;
    size_t next;       /* where the next search begins, so that no descriptor starves */
    uint64_t releases; /* descriptor_releases when the interests of closed descriptors were last removed */
};

static bool is_modelled(const struct descriptor *d)
{
    return d->kind == FD_SOCKET || d->kind == FD_EVENT || d->kind == FD_TIMER;
}

static uint32_t modelled_events(const struct descriptor *d, uint32_t wanted)
{
    if (d->kind == FD_SOCKET)
        return tcp_events(d->socket, wanted) & (wanted | ALWAYS_REPORTED);
    if (d->kind == FD_EVENT)
        return (POLLOUT | (d->value > 0 ? POLLIN : 0)) & wanted;
    return d->value <= world->now_ns ? POLLIN & wanted : 0;
}

/* Makes the next wait end when the descriptor may have changed. */
static void watch_descriptor(int fd, uint64_t *deadline_ns)
{
    const struct descriptor *d = descriptor_of(fd);

    if (d->kind == FD_SOCKET)
        watch(tcp_watch_bit(d->socket));
    else if (is_modelled(d) || d->kind == FD_SIGNALS)
        watch(descriptor_watch_bit(fd));
    else
        self->wakeups.kernel = true;
    if (d->kind == FD_TIMER && d->value > world->now_ns && d->value < *deadline_ns)
        *deadline_ns = d->value;
}

/* Returns false if a signal handler has run. */
static bool wait_for_watched(uint64_t deadline_ns, const char *why)
{
    take_interruption();
    if (self->wakeups.kernel)
        wait_for_kernel(deadline_ns, why);
    else
        wait_until(deadline_ns, why);
    return !take_interruption();
}

static uint64_t deadline_after_ms(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : world->now_ns + (uint64_t)timeout_ms * MS;
}

/* ---- poll() and select() ---- */

static int poll_once(struct pollfd *fds, nfds_t count)
{
    int ready = 0;

    await_started_child();
    for (struct pollfd *p = fds; p < fds + count; p++) {
        const struct descriptor *d = descriptor_of(p->fd);

        if (is_modelled(d))
            p->revents = (short)modelled_events(d, (uint32_t)p->events);
        else if (REAL(poll)(p, 1, 0) <= 0)
            p->revents = 0;
        ready += p->revents != 0;
    }
    return ready;
}

static int poll_until(struct pollfd *fds, nfds_t count, uint64_t deadline_ns)
{
    int ready;

    while ((ready = poll_once(fds, count)) == 0 && world->now_ns < deadline_ns) {
        uint64_t wake_ns = deadline_ns;

        for (nfds_t i = 0; i < count; i++)
            if (fds[i].fd >= 0)
                watch_descriptor(fds[i].fd, &wake_ns);
        if (!wait_for_watched(wake_ns, "poll"))
            return (int)result_of(-EINTR);
    }
    return ready;
}

void await_events(int fd, short events)
{
    while (poll_until(&(struct pollfd){.fd = fd, .events = events}, 1, NEVER) == -1)
        ;
}

EXPORT int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    if (!is_simulated())
        return REAL(poll)(fds, count, timeout_ms);
    spend(US, __func__);
    return poll_until(fds, count, deadline_after_ms(timeout_ms));
}
ALIAS(__poll_chk, poll);

EXPORT int ppoll(struct pollfd *fds, nfds_t count, const struct timespec *timeout, const sigset_t *signals)
{
    if (!is_simulated())
        return REAL(ppoll)(fds, count, timeout, signals);
    spend(US, __func__);
    return poll_until(fds, count, timeout != NULL ? world->now_ns + ns_of(timeout) : NEVER);
}
ALIAS(__ppoll_chk, ppoll);

EXPORT int select(int end, fd_set *readable, fd_set *writable, fd_set *exceptional, struct timeval *timeout)
{
    static const short asked[] = {POLLIN, POLLOUT, POLLPRI}, reported[] = {POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI};
    fd_set *sets[] = {readable, writable, exceptional};
    struct pollfd fds[FD_SETSIZE];
    nfds_t count = 0;
    int ready = 0;

    if (!is_simulated() || end > FD_SETSIZE)
        return REAL(select)(end, readable, writable, exceptional, timeout);
    for (int fd = 0; fd < end; fd++) {
        fds[count] = (struct pollfd){.fd = fd};
        for (int i = 0; i < 3; i++)
            if (sets[i] != NULL && FD_ISSET(fd, sets[i]))
                fds[count].events = (short)(fds[count].events | asked[i]);
        count += fds[count].events != 0;
    }
    if (ppoll(fds, count, timeout != NULL ? &(struct timespec){timeout->tv_sec, timeout->tv_usec * (long)US} : NULL, NULL) == -1)
        return -1;
    for (const struct pollfd *p = fds; p < fds + count; p++) {
        if ((p->revents & POLLNVAL) != 0)
            return (int)result_of(-EBADF);
        for (int i = 0; i < 3; i++)
            if ((p->events & asked[i]) != 0 && (p->revents & reported[i]) != 0)
                ready++;
            else if (sets[i] != NULL)
                FD_CLR(p->fd, sets[i]);
    }
    return ready;
}

/* ---- epoll ---- */

EXPORT int epoll_create1(int flags)
{
    int fd = REAL(epoll_create1)(flags);

    if (fd != -1 && self != NULL && (descriptor_init(fd, FD_EPOLL)->set = calloc(1, sizeof(struct epoll_set))) == NULL)
        world_fail("out of memory");
    return fd;
}

void epoll_set_free(struct epoll_set *set)
{
    free(set->interests);
    free(set);
}

static void remove_closed(struct epoll_set *set)
{
    if (set->releases == descriptor_releases)
        return;
    set->releases = descriptor_releases;
    for (size_t i = set->count; i-- > 0;)
        if (descriptor_of(set->interests[i].fd)->generation != set->interests[i].generation)
            set->interests[i] = set->interests[--set->count];
}

static struct interest *add_interest(struct epoll_set *set)
{
    if (set->count == set->capacity) {
        set->capacity = 2 * set->capacity + 16;
        set->interests = reallocarray(set->interests, set->capacity, sizeof *set->interests);
        if (set->interests == NULL)
            world_fail("out of memory");
    }
    return &set->interests[set->count++];
}

EXPORT int epoll_ctl(int epoll_fd, int operation, int fd, struct epoll_event *event)
{
    struct epoll_set *set = descriptor_of(epoll_fd)->set;
    const struct descriptor *d = descriptor_of(fd);
    struct interest *interest = NULL;

    if (set == NULL || !is_modelled(d)) {
        int rc = REAL(epoll_ctl)(epoll_fd, operation, fd, event);

        if (set == NULL || rc == -1)
            return rc;
    }
    for (size_t i = 0; i < set->count; i++)
        if (set->interests[i].fd == fd && set->interests[i].generation == d->generation)
            interest = &set->interests[i];
    if ((operation == EPOLL_CTL_ADD) != (interest == NULL))
        return (int)result_of(interest != NULL ? -EEXIST : -ENOENT);
    if (operation == EPOLL_CTL_DEL) {
        *interest = set->interests[--set->count];
        return 0;
    }
    if ((event->events & EPOLLONESHOT) != 0)
        world_fail("EPOLLONESHOT is not simulated");
    *(interest != NULL ? interest : add_interest(set)) = (struct interest){fd, d->generation, *event, NEVER};
    wake_watchers(self->process, descriptor_watch_bit(epoll_fd));
    return 0;
}

static int epoll_once(int epoll_fd, struct epoll_set *set, struct epoll_event *out, int max)
{
    bool ask_kernel = false;
    int n = 0;

    remove_closed(set);
    size_t first = set->count > 0 ? set->next % set->count : 0;

    for (size_t i = first; i < first + set->count && n < max; i++) {
        struct interest *interest = &set->interests[i < set->count ? i : i - set->count];
        const struct descriptor *d = descriptor_of(interest->fd);

        if (!is_modelled(d)) {
            ask_kernel = true;
            continue;
        }
        uint32_t events = modelled_events(d, interest->event.events);

        if (events == 0)
            continue;
        uint64_t changes = d->kind == FD_SOCKET ? d->socket->changes : d->changes;

        if ((interest->event.events & EPOLLET) != 0 && changes == interest->reported_changes)
            continue;
        interest->reported_changes = changes;
        out[n++] = (struct epoll_event){events, interest->event.data};
    }
    set->next += (size_t)n;
    int more = ask_kernel && n < max ? REAL(epoll_wait)(epoll_fd, out + n, max - n, 0) : 0;

    return more > 0 ? n + more : n;
}

EXPORT int epoll_wait(int epoll_fd, struct epoll_event *out, int max, int timeout_ms)
{
    struct epoll_set *set = descriptor_of(epoll_fd)->set;
    int n;

    if (set == NULL)
        return REAL(epoll_wait)(epoll_fd, out, max, timeout_ms);
    uint64_t deadline_ns = deadline_after_ms(timeout_ms);

    if (world->ready_count > 0 && random_between(0, 1) == 0) /* even a busy loop lets other threads run */
        yield_turn(__func__);
    spend(US, __func__);
    while ((n = epoll_once(epoll_fd, set, out, max)) == 0 && world->now_ns < deadline_ns) {
        uint64_t wake_ns = deadline_ns;

        watch(descriptor_watch_bit(epoll_fd));
        for (size_t i = 0; i < set->count; i++)
            watch_descriptor(set->interests[i].fd, &wake_ns);
        if (!wait_for_watched(wake_ns, __func__))
            return (int)result_of(-EINTR);
    }
    return n;
}
