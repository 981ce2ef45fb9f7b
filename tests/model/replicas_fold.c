/* Reduces the number of states of replicas.c. It drops what no longer matters, keeps only the order of timestamps, and treats
 * the servers as interchangeable. */
#include "tests/model/replicas.h"

#include <stddef.h>
#include <string.h>
#include <sys/param.h>

enum { SERVER_TIMES = 10, WRITE_TIMES = 4, TIMES = SERVERS * SERVER_TIMES + WRITES * WRITE_TIMES };

static void find_times(struct state *z, uint8_t **out)
{
    for (struct server *s = z->s; s < z->s + SERVERS; s++, out += SERVER_TIMES) {
        uint8_t *own[SERVER_TIMES] = {&s->has.time, &s->replaced,      &s->closed,     &s->agreed,     &s->forgot,
                                      &s->clock,    &s->job.watermark, &s->job.forgot, &s->job.agreed, &s->job.fetched.time};

        memcpy(out, own, sizeof own);
    }
    for (struct write *w = z->w; w < z->w + WRITES; w++, out += WRITE_TIMES) {
        uint8_t *own[WRITE_TIMES] = {&w->now.time, &w->earlier.time, &w->before.time, &w->rollback_time};

        memcpy(out, own, sizeof own);
    }
}

uint8_t replicas_time_after(struct state *z, uint8_t time)
{
    uint8_t *times[TIMES];

    find_times(z, times);
    for (int i = 0; i < TIMES; i++)
        if (*times[i] > time && *times[i] != UNKNOWN)
            (*times[i])++;
    z->clock++;
    return time + 1;
}

static void forget_write(const struct state *z, struct write *w)
{
    uint8_t closed = UINT8_MAX;
    bool stands_somewhere = false;

    for (int x = 0; x < SERVERS; x++) {
        if (among(members(w->now.set) | members(w->earlier.set), x) && z->s[x].set.generation <= w->now.set.generation)
            closed = MIN(closed, z->s[x].closed);
        stands_somewhere |= stands(w, &z->s[x]);
    }
    w->stored = 0;
    if (w->state == FAILED)
        w->follows = 0;
    if (w->rollback_time <= closed && !stands_somewhere)
        w->rollback_time = 0;
    if (w->rollback_time != 0)
        return;
    w->first = 0;
    w->before = (struct version){0};
    if (w->now.time <= closed)
        w->now = w->earlier = (struct round){0};
}

static bool is_open(const struct write *w)
{
    return w->state == RUNNING || w->rollback_time != 0;
}

static void forget_server(const struct state *z, struct server *s)
{
    bool may_be_undone = false;

    for (const struct write *w = z->w; w < z->w + WRITES; w++)
        may_be_undone |= is_open(w) && stands(w, s) && s->replaced == w->before.time;
    if (!may_be_undone)
        s->replaced = UNKNOWN;
    if (!among(members(s->set), (int)(s - z->s)))
        s->set.full = s->set.backfilling = 0;
}

/* A watermark matters only for the versions that it separates. Each is lowered to the time of a version, and those times are
 * numbered without gaps. */
static void forget_times(struct state *z)
{
    uint8_t *times[TIMES], rank[UNKNOWN + 1] = {[UNKNOWN] = UNKNOWN};
    bool sent[UNKNOWN] = {true}, kept[UNKNOWN] = {false};

    for (const struct write *w = z->w; w < z->w + WRITES; w++)
        sent[w->now.time] = sent[w->earlier.time] = sent[w->rollback_time] = kept[w->before.time] = true;
    kept[1] = true; /* that of the first bytes, which a backup has */
    for (struct server *s = z->s; s < z->s + SERVERS; s++) {
        kept[s->has.time] = kept[s->job.fetched.time] = kept[s->forgot] = kept[s->job.forgot] = true;
        while (!sent[s->closed])
            s->closed--;
    }
    for (int t = 1; t <= z->clock; t++)
        rank[t] = (uint8_t)(rank[t - 1] + (sent[t] || kept[t]));
    find_times(z, times);
    for (int i = 0; i < TIMES; i++)
        *times[i] = rank[*times[i]];
    z->clock = rank[z->clock];
}

void replicas_forget(void *state)
{
    struct state *z = state;

    for (struct write *w = z->w; w < z->w + WRITES; w++)
        if (w->state == ACKNOWLEDGED || w->state == FAILED)
            forget_write(z, w);
    for (struct server *s = z->s; s < z->s + SERVERS; s++)
        forget_server(z, s);
    forget_times(z);
}

/* ---- servers have no names ---- */

/* Tells servers apart by what they are, as far as that is cheap. */
static uint64_t looks(const struct state *z, int x)
{
    const struct server *s = &z->s[x];
    uint64_t key = among(z->log.full, x) + 2u * among(z->log.backfilling, x) + 4u * s->set.generation;

    for (size_t i = offsetof(struct server, has); i <= offsetof(struct server, job.phase); i++)
        key = key * 31 + ((const uint8_t *)s)[i];
    for (const struct write *w = z->w; w < z->w + WRITES; w++)
        key = key << 3 | (is_open(w) && w->first == x) << 2 | among(w->stored, x) << 1 | among(members(w->now.set), x);
    return key;
}

static uint8_t renamed(uint8_t bits, const uint8_t *names)
{
    uint8_t out = 0;

    for (int x = 0; x < SERVERS; x++)
        out |= among(bits, x) << names[x];
    return out;
}

static void rename_set(struct set *set, const uint8_t *names)
{
    set->full = renamed(set->full, names);
    set->backfilling = renamed(set->backfilling, names);
}

void replicas_sort(void *state)
{
    struct state *z = state, old = *z;
    uint64_t keys[SERVERS];
    uint8_t names[SERVERS] = {0};

    for (int x = 0; x < SERVERS; x++) {
        keys[x] = looks(z, x);
        for (int y = 0; y < x; y++)
            names[keys[y] > keys[x] ? y : x]++;
    }
    rename_set(&z->log, names);
    for (int x = 0; x < SERVERS; x++) {
        struct server *s = &z->s[names[x]];

        *s = old.s[x];
        rename_set(&s->set, names);
        if (s->job.phase >= COPYING)
            s->job.source = names[s->job.source];
    }
    for (struct write *w = z->w; w < z->w + WRITES; w++) {
        rename_set(&w->now.set, names);
        rename_set(&w->earlier.set, names);
        w->stored = renamed(w->stored, names);
        if (is_open(w))
            w->first = names[w->first];
    }
}
