/* Reads the kernel's count of retransmissions, and polls the probe, so that a watch needs no event of its own. */
#include "net/ack_watch.h"

#include <pthread.h>
#include <stdatomic.h>

#include "needle/check.h"
#include "net/host_times.h"
#include "net/slow_links.h"
#include "net/sys/clock.h"

#define SUSPECT_TIMEOUTS 2u
#define SUSPECT_PROBES   4u    /* keepalives come every second, so at 5 % loss fewer would be missed too often */
#define PROBE_MS         1000u /* then a new probe begins, so a link whose queue is longer than this gets no verdict */
#define GRACE_MS         1000u /* it includes the third retransmission */
#define GRACE_TRIPS      4u    /* on a long link that comes later */
#define TOGETHER_MS      5000u /* losses that are this close have one cause */

static struct host_times losses;
static _Atomic uint64_t wide_loss_ms;

/* The table of proven losses tells whether the last one was to the same host. */
static void note_loss(const struct sockaddr *host, uint64_t at_ms)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct host_times proven;
    static uint64_t last_ms;

    host_times_advance(&losses, host, at_ms);
    pthread_mutex_lock(&lock);
    uint64_t now_ms = clock_mono_ms();

    if (last_ms != 0 && now_ms < last_ms + TOGETHER_MS && host_times_get(&proven, host) != last_ms)
        wide_loss_ms = now_ms;
    host_times_advance(&proven, host, now_ms);
    last_ms = now_ms;
    pthread_mutex_unlock(&lock);
}

static void close_probe(struct ack_watch *w)
{
    if (w->has_probe)
        sock_drop(w->probe_fd);
    w->has_probe = false;
}

void ack_watch_reset(struct ack_watch *w)
{
    close_probe(w);
    w->probed_ms = w->reached_ms = 0;
}

static void probe(struct ack_watch *w, const union addr_socket *to, uint64_t now_ms)
{
    struct sockaddr_storage peer;

    if (w->has_probe && sock_other_name(w->probe_fd, &peer) == 0) {
        close_probe(w);
        w->reached_ms = now_ms;
    } else if (w->probed_ms == 0 || now_ms - w->probed_ms >= PROBE_MS) {
        close_probe(w);
        w->probe_fd = sock_connect(&to->any, addr_socket_len(to));
        w->has_probe = w->probe_fd != -1;
        w->probed_ms = now_ms;
    }
}

/* The probe's duration includes the wait for the next look, which says nothing about the link. */
static uint64_t verdict_ms(const struct ack_watch *w)
{
    uint64_t took_ms = w->reached_ms - w->probed_ms;

    return w->reached_ms + GRACE_MS + GRACE_TRIPS * (took_ms - min_u64(took_ms, ACK_WATCH_PERIOD_MS));
}

enum ack_state ack_watch_look(struct ack_watch *w, const struct sock *s, const union addr_socket *to, uint64_t now_ms)
{
    struct sock_acks acks = sock_acks(s);
    uint64_t heard_ms = max_u64(now_ms - min_u64(now_ms, acks.silent_ms), slow_links_heard_ms(&to->any));
    bool is_ignored = acks.timeouts >= SUSPECT_TIMEOUTS || acks.probes >= SUSPECT_PROBES;

    if (!is_ignored || heard_ms + ACK_WATCH_FIRST_MS > now_ms || (w->probed_ms != 0 && heard_ms > w->probed_ms)) {
        ack_watch_reset(w);
        return acks.is_awaited ? ACKS_AWAITED : ACKS_COMPLETE;
    }
    if (w->reached_ms == 0)
        probe(w, to, now_ms);
    if (w->reached_ms == 0 || (now_ms < verdict_ms(w) && heard_ms >= ack_watch_lost_ms(&to->any)))
        return ACKS_AWAITED;
    note_loss(&to->any, w->probed_ms - ACK_WATCH_FIRST_MS);
    ack_watch_reset(w);
    return ACKS_LOST;
}

void ack_watch_note_given_up(const struct sock *s, const union addr_socket *to, uint64_t progress_ms)
{
    if (slow_links_heard_ms(&to->any) <= progress_ms && sock_acks(s).timeouts > 0)
        host_times_advance(&losses, &to->any, progress_ms);
}

uint64_t ack_watch_lost_ms(const struct sockaddr *host)
{
    return host_times_get(&losses, host);
}

uint64_t ack_watch_wide_loss_ms(void)
{
    return wide_loss_ms;
}
