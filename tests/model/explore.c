#include "tests/model/explore.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STATES_SHORT (1u << 22)
#define STATES_WIDE  (1u << 25)

enum outcome { HOLDS, BROKEN, UNFINISHED };

/* How a state was first reached. */
struct origin {
    uint32_t parent;
    uint8_t move, master, way;
};

struct search {
    const struct model *model;
    uint8_t *states; /* in the order in which they were found, which is the queue, too */
    struct origin *origins;
    uint32_t *table; /* 2 * max slots: the number of a state plus 1, or 0 */
    uint32_t count, max;
};

static uint8_t *state_at(const struct search *s, uint32_t number)
{
    return s->states + number * s->model->state_bytes;
}

/* Keeps the state that lies behind the last one, if it is new. */
static bool keep(struct search *s, struct origin origin)
{
    const uint8_t *state = state_at(s, s->count);
    uint32_t mask = 2 * s->max - 1, slot;
    uint64_t hash = 0;

    for (size_t i = 0; i < s->model->state_bytes; i++)
        hash = (hash + state[i] + 1) * 0x9e3779b97f4a7c15u;
    for (slot = (uint32_t)(hash >> 32) & mask; s->table[slot] != 0; slot = (slot + 1) & mask)
        if (memcmp(state_at(s, s->table[slot] - 1), state, s->model->state_bytes) == 0)
            return false;
    s->origins[s->count] = origin;
    s->table[slot] = ++s->count;
    return true;
}

static enum outcome expand(struct search *s, uint32_t from)
{
    const struct model *m = s->model;

    for (const struct move *move = m->moves; move->make != NULL; move++) {
        for (int i = 0; i < m->masters * move->ways; i++) {
            struct origin o = {from, (uint8_t)(move - m->moves), (uint8_t)(i / move->ways), (uint8_t)(i % move->ways)};
            void *next = memcpy(state_at(s, s->count), state_at(s, from), m->state_bytes);

            if (move->make(next, o.master, o.way) && keep(s, o) && m->broken(next))
                return BROKEN;
            if (s->count == s->max)
                return UNFINISHED;
        }
    }
    return HOLDS;
}

static void tell_way_to(const struct search *s, uint32_t number)
{
    const struct origin *o = &s->origins[number];
    const struct move *move = &s->model->moves[o->move];

    if (number == 0)
        return;
    tell_way_to(s, o->parent);
    printf("    %d %s", o->master, move->text);
    if (move->ways > 1)
        printf(" %d", o->way);
    putchar('\n');
}

/* Whether it ends as it should: the rules hold, a mistake does not. */
static bool explore(const struct model *m, int mistake, bool wide, bool tell)
{
    static const char *const words[] = {[HOLDS] = "nothing broken", [BROKEN] = "broken", [UNFINISHED] = "not finished"};
    struct search s = {.model = m, .max = wide ? STATES_WIDE : STATES_SHORT};
    enum outcome outcome = HOLDS, wanted = mistake == 0 ? HOLDS : BROKEN;

    s.states = calloc(s.max, m->state_bytes);
    s.origins = calloc(s.max, sizeof *s.origins);
    s.table = calloc(s.max, 2 * sizeof *s.table);
    if (s.states == NULL || s.origins == NULL || s.table == NULL) {
        perror("calloc");
        exit(2);
    }
    m->begin(s.states, mistake, wide);
    keep(&s, (struct origin){0});
    for (uint32_t at = 0; at < s.count && outcome == HOLDS; at++)
        outcome = expand(&s, at);
    printf("%s %s: %s after %u states\n", outcome == wanted ? "PASS" : "FAIL", m->mistakes[mistake], words[outcome], s.count);
    if (outcome == BROKEN && (tell || wanted == HOLDS))
        tell_way_to(&s, s.count - 1);
    free(s.table);
    free(s.origins);
    free(s.states);
    return outcome == wanted;
}

int explore_main(const struct model *m, int argc, char **argv)
{
    bool wide = argc > 1 && strcmp(argv[1], "long") == 0, one = argc > 1 && !wide;
    int passed = 0, tried = 0;

    for (int i = 0; m->mistakes[i] != NULL; i++) {
        if (one && strcmp(argv[1], m->mistakes[i]) != 0)
            continue;
        passed += explore(m, i, wide, one);
        tried++;
    }
    if (tried == 0) {
        fprintf(stderr, "no mistake is called '%s'; a run without arguments names them\n", argv[1]);
        return 2;
    }
    printf("%d passed, %d failed\n", passed, tried - passed);
    return passed != tried;
}
