/* Keeps the durations of reads, and decides which near servers are slow. */
#include "net/client/read_times.h"

#include <string.h>

#include "needle/check.h"
#include "net/sys/rand.h"

#define UNIT_BYTES   (1u << 20) /* the duration of a larger read is scaled down to this size */
#define FAILURE_MS   500u       /* a failure counts as a read that takes at least this long */
#define MARGIN_MS    100u       /* a near server is slow if it takes this much more than twice as long as a far one */
#define TRIAL_FACTOR 10u        /* a slow server gets a read after so many times its duration, so a reader loses a tenth at most */
#define TRIAL_MAX_MS 20000u
#define FORGET_MS    30000u

enum rank { RANK_SLOW, RANK_FAR, RANK_NEAR, RANKS };

static uint64_t hash_of(const struct addr *server)
{
    uint64_t hash = server->port;

    for (const char *p = server->host; *p != '\0'; p++)
        hash = rand_mix64(hash ^ (unsigned char)*p);
    return hash;
}

static bool is_current(const struct server_times *s, uint64_t hash, uint64_t now_ms)
{
    return s->server == hash && now_ms < s->noted_ms + FORGET_MS;
}

/* ---- noting ---- */

void read_times_note_start(struct read_times *t, const struct addr *server, uint64_t now_ms)
{
    uint64_t hash = hash_of(server);
    struct server_times *s = &t->slots[hash % READ_TIMES_SLOTS];

    if (s->server == hash)
        s->asked_ms = now_ms;
}

static void note(struct read_times *t, const struct addr *server, uint64_t took_ms, uint64_t now_ms)
{
    uint64_t hash = hash_of(server);
    struct server_times *s = &t->slots[hash % READ_TIMES_SLOTS];

    if (!is_current(s, hash, now_ms))
        *s = (struct server_times){.server = hash};
    memmove(s->took_ms + 1, s->took_ms, sizeof s->took_ms - sizeof *s->took_ms);
    s->took_ms[0] = (uint32_t)min_u64(took_ms, UINT32_MAX);
    s->noted_ms = now_ms;
}

void read_times_note_response(struct read_times *t, const struct addr *server, uint64_t bytes, uint64_t started_ms, uint64_t now_ms)
{
    note(t, server, (now_ms - started_ms) * UNIT_BYTES / max_u64(bytes, UNIT_BYTES), now_ms);
}

void read_times_note_failure(struct read_times *t, const struct addr *server, uint64_t started_ms, uint64_t now_ms)
{
    note(t, server, max_u64(now_ms - started_ms, FAILURE_MS), now_ms);
}

/* ---- sorting ---- */

/* The duration of the quickest of the server's last reads; 0 if there were too few. */
static uint64_t duration_ms(const struct read_times *t, uint64_t hash, uint64_t now_ms)
{
    const struct server_times *s = &t->slots[hash % READ_TIMES_SLOTS];
    uint64_t least_ms = UINT64_MAX;

    if (!is_current(s, hash, now_ms))
        return 0;
    for (uint32_t i = 0; i < READ_TIMES_KEPT; i++)
        least_ms = min_u64(least_ms, s->took_ms[i]);
    return least_ms;
}

static enum rank rank_of_near(const struct read_times *t, const struct addr *server, uint64_t far_ms, uint64_t now_ms)
{
    uint64_t hash = hash_of(server);
    uint64_t near_ms = duration_ms(t, hash, now_ms);

    if (near_ms <= 2 * far_ms + MARGIN_MS)
        return RANK_NEAR;
    const struct server_times *s = &t->slots[hash % READ_TIMES_SLOTS];
    uint64_t trial_ms = max_u64(s->asked_ms, s->noted_ms) + min_u64(TRIAL_FACTOR * near_ms, TRIAL_MAX_MS);

    return now_ms >= trial_ms ? RANK_NEAR : RANK_SLOW;
}

void read_times_sort(const struct read_times *t, const struct addr **servers, uint32_t count, uint32_t near, uint64_t now_ms)
{
    const struct addr *given[READ_TIMES_SERVERS_MAX];
    enum rank ranks[READ_TIMES_SERVERS_MAX];
    uint64_t far_ms = UINT64_MAX;
    uint32_t sorted = 0;

    CHECK(count <= READ_TIMES_SERVERS_MAX);
    if (near == 0 || (uint32_t)__builtin_popcount(near) == count)
        return;
    for (uint32_t i = 0; i < count; i++)
        if ((near >> i & 1) == 0)
            far_ms = min_u64(far_ms, duration_ms(t, hash_of(servers[i]), now_ms));
    for (uint32_t i = 0; i < count; i++) {
        given[i] = servers[i];
        ranks[i] = (near >> i & 1) != 0 ? rank_of_near(t, servers[i], far_ms, now_ms) : RANK_FAR;
    }
    for (enum rank rank = RANK_SLOW; rank < RANKS; rank++)
        for (uint32_t i = 0; i < count; i++)
            if (ranks[i] == rank)
                servers[sorted++] = given[i];
}
