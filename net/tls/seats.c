#include "net/tls/seats.h"

#include <pthread.h>

#include "net/sys/clock.h"
#include "net/sys/sock.h"

#define SEATS 512u
#define FAIR_MS 2000u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static TAILQ_HEAD(, seat) sitting = TAILQ_HEAD_INITIALIZER(sitting); /* oldest first */
static uint32_t taken;                                               /* with those that are cut off and have not left yet */

bool seat_take(struct seat *s, int fd)
{
    pthread_mutex_lock(&lock);
    uint64_t now_ms = clock_mono_ms();
    struct seat *oldest = TAILQ_FIRST(&sitting);
    bool room = taken < SEATS;
    if (room) {
        *s = (struct seat){.since_ms = now_ms, .fd = fd, .state = SEAT_TAKEN};
        TAILQ_INSERT_TAIL(&sitting, s, entry);
        taken++;
    } else if (oldest != NULL && now_ms - oldest->since_ms >= FAIR_MS) {
        TAILQ_REMOVE(&sitting, oldest, entry);
        oldest->state = SEAT_CUT_OFF;
        sock_cut(oldest->fd); /* its own thread notices, and leaves */
    }
    pthread_mutex_unlock(&lock);
    return room;
}

void seat_leave(struct seat *s)
{
    pthread_mutex_lock(&lock);
    if (s->state == SEAT_TAKEN)
        TAILQ_REMOVE(&sitting, s, entry);
    if (s->state != SEAT_NONE)
        taken--;
    s->state = SEAT_NONE;
    pthread_mutex_unlock(&lock);
}
