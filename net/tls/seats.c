/* Addresses are counted by the rows of crowd.h. */
#include "net/tls/seats.h"

#include <pthread.h>
#include <sys/sysinfo.h>

#include "net/crowd.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define THREADS_MAX 16u /* of each pool */
#define RATION_MS 1000u

struct seat_source {
    TAILQ_ENTRY(seat_source) entry; /* in the line, while any of it waits */
    LIST_HEAD(, seat) waiting;      /* the newest first: it is the least likely to have given up */
    uint64_t period_end_ms;
    uint32_t taken, asked, asked_before; /* the last two: in this period, and in the one just before */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static TAILQ_HEAD(, seat_source) line = TAILQ_HEAD_INITIALIZER(line);
static struct seat_source sources[CROWD_ROWS];
static struct work_pool *prompt_pool, *crowd_pool; /* both or none */
static uint64_t secret;
static uint32_t taken;

/* ---- threads ---- */

static void replace_pools(struct work_pool *prompt, struct work_pool *crowd)
{
    pthread_mutex_lock(&lock);
    struct work_pool *old_prompt = prompt_pool, *old_crowd = crowd_pool;
    prompt_pool = prompt;
    crowd_pool = crowd;
    secret = rand_u64();
    pthread_mutex_unlock(&lock);
    work_pool_free(old_prompt);
    work_pool_free(old_crowd);
}

int seats_start(void)
{
    uint32_t half = ((uint32_t)get_nprocs() + 1) / 2, threads = half < THREADS_MAX ? half : THREADS_MAX;
    struct work_pool *prompt = NULL, *crowd = NULL;

    int rc = work_pool_new("tls-hello", threads, &prompt);
    if (rc == 0)
        rc = work_pool_new_giving_way("tls-crowd", threads, &crowd);
    if (rc == 0)
        replace_pools(prompt, crowd);
    else
        work_pool_free(prompt);
    return rc;
}

void seats_stop(void)
{
    replace_pools(NULL, NULL);
}

static void submit_locked(struct seat *s)
{
    s->step->privileged = true; /* so that all threads of the pool take it */
    work_submit(s->in_crowd ? crowd_pool : prompt_pool, s->step);
}

/* ---- addresses ---- */

static bool counts_as_crowd_locked(struct seat_source *from)
{
    uint64_t now_ms = clock_mono_ms();

    if (now_ms >= from->period_end_ms) {
        from->asked_before = now_ms - from->period_end_ms < RATION_MS ? from->asked : 0;
        from->asked = 0;
        from->period_end_ms = now_ms + RATION_MS;
    }
    from->asked++;
    return from->asked > SEATS_RATION || from->asked_before > SEATS_RATION || from->taken >= SEATS_RATION;
}

void seat_init(struct seat *s, const struct sockaddr_storage *client, struct work *step)
{
    pthread_mutex_lock(&lock);
    struct seat_source *from = &sources[crowd_row(client, secret)];
    *s = (struct seat){.source = from, .step = step, .in_crowd = counts_as_crowd_locked(from)};
    pthread_mutex_unlock(&lock);
}

/* ---- the line ---- */

static bool has_room_locked(const struct seat_source *from)
{
    return taken < (from->taken < SEATS_RATION ? SEATS : SEATS_FOR_CROWDS);
}

static void sit_down_locked(struct seat *s)
{
    s->state = SEAT_TAKEN;
    s->source->taken++;
    taken++;
}

static void join_line_locked(struct seat *s)
{
    if (LIST_EMPTY(&s->source->waiting))
        TAILQ_INSERT_TAIL(&line, s->source, entry);
    LIST_INSERT_HEAD(&s->source->waiting, s, entry);
    s->state = SEAT_AWAITED;
}

/* The rest of its address goes to the back. */
static void leave_line_locked(struct seat *s)
{
    LIST_REMOVE(s, entry);
    TAILQ_REMOVE(&line, s->source, entry);
    if (!LIST_EMPTY(&s->source->waiting))
        TAILQ_INSERT_TAIL(&line, s->source, entry);
    s->state = SEAT_NONE;
}

/* The first of those with the fewest seats; NULL: nobody waits. */
static struct seat_source *next_in_line_locked(void)
{
    struct seat_source *best = TAILQ_FIRST(&line);

    for (struct seat_source *from = best; from != NULL && best->taken > 0; from = TAILQ_NEXT(from, entry))
        if (from->taken < best->taken)
            best = from;
    return best;
}

static void call_next_locked(void)
{
    struct seat_source *from = next_in_line_locked();

    if (from == NULL || prompt_pool == NULL || !has_room_locked(from))
        return;
    struct seat *s = LIST_FIRST(&from->waiting);
    leave_line_locked(s);
    sit_down_locked(s);
    submit_locked(s);
}

/* ---- a seat ---- */

enum seat_turn seat_step(struct seat *s)
{
    enum seat_turn turn = SEAT_SUBMITTED;

    pthread_mutex_lock(&lock);
    if (s->state == SEAT_NONE && has_room_locked(s->source))
        sit_down_locked(s);
    if (prompt_pool == NULL)
        turn = s->state == SEAT_TAKEN ? SEAT_RUN_HERE : SEAT_REFUSED;
    else if (s->state == SEAT_TAKEN)
        submit_locked(s);
    else
        join_line_locked(s);
    pthread_mutex_unlock(&lock);
    return turn;
}

bool seat_withdraw(struct seat *s)
{
    pthread_mutex_lock(&lock);
    bool waited = s->state == SEAT_AWAITED;
    if (waited)
        leave_line_locked(s);
    pthread_mutex_unlock(&lock);
    return waited;
}

bool seat_is_wanted(const struct seat *s)
{
    pthread_mutex_lock(&lock);
    const struct seat_source *from = next_in_line_locked();
    bool wanted = s->state == SEAT_TAKEN && from != NULL && from->taken <= s->source->taken;
    pthread_mutex_unlock(&lock);
    return wanted;
}

void seat_leave(struct seat *s)
{
    pthread_mutex_lock(&lock);
    if (s->state == SEAT_TAKEN) {
        s->state = SEAT_NONE;
        s->source->taken--;
        taken--;
        call_next_locked();
    }
    pthread_mutex_unlock(&lock);
}
