#include "tests/model/explore.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STATES_SHORT (1u << 22)
#define STATES_WIDE  (1u << 26)
#define QUEUE_SHARE  8

enum outcome { HOLDS, BROKEN, UNFINISHED };

/* How a state was first reached. */
struct origin {
    uint32_t parent;
    uint8_t move, node, way;
};

struct search {
    const struct model *model;
    uint8_t *queue; /* a ring of max / QUEUE_SHARE states whose moves are still to be tried */
    uint64_t *copy; /* room for one state, and zeros up to a whole word */
    struct origin *origins;
    uint64_t *table; /* 2 * max slots: the hash of a state, or 0 */
    uint32_t count, max;
};

static uint8_t *state_at(const struct search *s, uint32_t number)
{
    return s->queue + (number & (s->max / QUEUE_SHARE - 1)) * s->model->state_bytes;
}

static uint64_t hash_of(struct search *s, void *state)
{
    const struct model *m = s->model;
    uint64_t hash = 1;

    if (m->forget != NULL)
        m->forget(state);
    memcpy(s->copy, state, m->state_bytes);
    if (m->sort != NULL)
        m->sort(s->copy);
    for (size_t i = 0; i * sizeof hash < m->state_bytes; i++) {
        hash = (hash ^ s->copy[i]) * 0x9e3779b97f4a7c15u;
        hash = (hash ^ hash >> 32) * 0x9e3779b97f4a7c15u;
        hash ^= hash >> 29;
    }
    return hash | 1;
}

/* Keeps the state stored after the last one, if it is new. */
static bool keep(struct search *s, struct origin origin)
{
    uint64_t hash = hash_of(s, state_at(s, s->count));
    uint32_t mask = 2 * s->max - 1, slot;

    for (slot = (uint32_t)(hash >> 32) & mask; s->table[slot] != 0; slot = (slot + 1) & mask)
        if (s->table[slot] == hash)
            return false;
    s->table[slot] = hash;
    s->origins[s->count++] = origin;
    return true;
}

static enum outcome try_move(struct search *s, struct origin o)
{
    const struct model *m = s->model;
    const void *from = state_at(s, o.parent);
    void *next = memcpy(state_at(s, s->count), from, m->state_bytes);

    if (!m->moves[o.move].make(next, o.node, o.way) || memcmp(next, from, m->state_bytes) == 0 || !keep(s, o))
        return HOLDS;
    if (m->broken(next))
        return BROKEN;
    return s->count == s->max || s->count - o.parent == s->max / QUEUE_SHARE ? UNFINISHED : HOLDS;
}

static enum outcome expand(struct search *s, uint32_t from)
{
    const struct model *m = s->model;
    enum outcome outcome = HOLDS;

    for (struct origin o = {.parent = from}; m->moves[o.move].make != NULL; o.move++)
        for (o.node = 0; o.node < m->nodes; o.node++)
            for (o.way = 0; o.way < m->moves[o.move].ways && outcome == HOLDS; o.way++)
                outcome = try_move(s, o);
    return outcome;
}

static void tell_way_to(const struct search *s, uint32_t number)
{
    const struct origin *o = &s->origins[number];
    const struct move *move = &s->model->moves[o->move];

    if (number == 0)
        return;
    tell_way_to(s, o->parent);
    printf("    %d %s", o->node, move->text);
    if (move->ways > 1)
        printf(" %d", o->way);
    putchar('\n');
}

/* Whether it ends as it should: the rules hold, a mistake does not. */
static bool explore(const struct model *m, int trial, bool wide, bool tell)
{
    static const char *const words[] = {[HOLDS] = "nothing broken", [BROKEN] = "broken", [UNFINISHED] = "not finished"};
    struct search s = {.model = m, .max = wide || tell ? STATES_WIDE : STATES_SHORT};
    enum outcome outcome = HOLDS, wanted = m->trials[trial].holds ? HOLDS : BROKEN;

    s.queue = calloc(s.max / QUEUE_SHARE, m->state_bytes);
    s.copy = calloc(1, m->state_bytes + sizeof *s.copy);
    s.origins = calloc(s.max, sizeof *s.origins);
    s.table = calloc(s.max, 2 * sizeof *s.table);
    if (s.queue == NULL || s.copy == NULL || s.origins == NULL || s.table == NULL) {
        perror("calloc");
        exit(2);
    }
    m->begin(s.queue, trial, wide);
    keep(&s, (struct origin){0});
    for (uint32_t at = 0; at < s.count && outcome == HOLDS; at++)
        outcome = expand(&s, at);
    printf("%s %s: %s after %u states\n", outcome == wanted ? "PASS" : "FAIL", m->trials[trial].name, words[outcome], s.count);
    if (outcome == BROKEN && (tell || wanted == HOLDS))
        tell_way_to(&s, s.count - 1);
    free(s.table);
    free(s.origins);
    free(s.copy);
    free(s.queue);
    return outcome == wanted;
}

int explore_main(const struct model *m, int argc, char **argv)
{
    bool wide = argc > 1 && strcmp(argv[1], "long") == 0, one = argc > 1 && !wide;
    int passed = 0, tried = 0;

    for (int i = 0; m->trials[i].name != NULL; i++) {
        if (one ? strcmp(argv[1], m->trials[i].name) != 0 : m->trials[i].wide_only && !wide)
            continue;
        passed += explore(m, i, wide, one);
        tried++;
    }
    if (tried == 0) {
        fprintf(stderr, "no trial is called '%s'; a run without arguments names them\n", argv[1]);
        return 2;
    }
    printf("%d passed, %d failed\n", passed, tried - passed);
    return passed != tried;
}
