#include "tests/model/explore.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STATES_SHORT (1u << 22)
#define STATES_WIDE  (1u << 26)
#define QUEUE_SHARE  8
#define MOVES_MAX    64

enum outcome { HOLDS, BROKEN, STUCK, UNFINISHED };

/* How a state was first reached. */
struct origin {
    uint32_t parent;
    uint8_t move, node, way;
};

/* Where the model's own moves lead.  It is kept only for a claim of progress. */
struct graph {
    uint32_t *numbers; /* of the state in each slot of the table */
    uint32_t *targets; /* those of state n end at ends[n], and begin where those of n - 1 end */
    size_t *ends, count, room;
    bool *can_settle;
};

struct search {
    const struct model *model;
    const struct progress *progress; /* or NULL */
    struct move moves[MOVES_MAX + 1];
    int own_moves; /* the outside moves follow */
    struct graph graph;
    uint8_t *queue; /* a ring of max / QUEUE_SHARE states whose moves are still to be tried */
    uint64_t *copy; /* room for one state, and zeros up to a whole word */
    struct origin *origins;
    uint64_t *table; /* 2 * max slots: the hash of a state, or 0 */
    uint32_t count, max;
};

static void *must_have(void *memory)
{
    if (memory == NULL) {
        perror("cannot allocate memory");
        exit(2);
    }
    return memory;
}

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

static void add_edge(struct graph *g, uint32_t target)
{
    if (g->count == g->room) {
        g->room = 2 * g->room + 1024;
        g->targets = must_have(realloc(g->targets, g->room * sizeof *g->targets));
    }
    g->targets[g->count++] = target;
}

/* Keeps the state stored after the last one, if it is new. */
static bool keep(struct search *s, struct origin origin)
{
    uint64_t hash = hash_of(s, state_at(s, s->count));
    uint32_t mask = 2 * s->max - 1, slot;

    for (slot = (uint32_t)(hash >> 32) & mask; s->table[slot] != 0 && s->table[slot] != hash;)
        slot = (slot + 1) & mask;
    bool is_new = s->table[slot] == 0;

    if (s->progress != NULL && is_new) {
        s->graph.numbers[slot] = s->count;
        s->graph.can_settle[s->count] = s->progress->is_settled(state_at(s, s->count));
    }
    if (s->progress != NULL && origin.move < s->own_moves)
        add_edge(&s->graph, s->graph.numbers[slot]);
    if (is_new) {
        s->table[slot] = hash;
        s->origins[s->count++] = origin;
    }
    return is_new;
}

static enum outcome try_move(struct search *s, struct origin o)
{
    const struct model *m = s->model;
    const void *from = state_at(s, o.parent);
    void *next = memcpy(state_at(s, s->count), from, m->state_bytes);

    if (!s->moves[o.move].make(next, o.node, o.way) || memcmp(next, from, m->state_bytes) == 0 || !keep(s, o))
        return HOLDS;
    if (m->broken(next))
        return BROKEN;
    return s->count == s->max || s->count - o.parent == s->max / QUEUE_SHARE ? UNFINISHED : HOLDS;
}

static enum outcome expand(struct search *s, uint32_t from)
{
    const struct model *m = s->model;
    enum outcome outcome = HOLDS;

    for (struct origin o = {.parent = from}; s->moves[o.move].make != NULL; o.move++)
        for (o.node = 0; o.node < m->nodes; o.node++)
            for (o.way = 0; o.way < s->moves[o.move].ways && outcome == HOLDS; o.way++)
                outcome = try_move(s, o);
    if (s->progress != NULL)
        s->graph.ends[from] = s->graph.count;
    return outcome;
}

/* The first of `count` states from which no settled one can be reached, or `count`. */
static uint32_t find_stuck(struct graph *g, uint32_t count)
{
    uint32_t stuck = 0;

    for (bool changed = true; changed;) {
        changed = false;
        for (uint32_t n = count; n-- > 0;)
            for (size_t e = n == 0 ? 0 : g->ends[n - 1]; e < g->ends[n] && !g->can_settle[n]; e++)
                if (g->can_settle[g->targets[e]])
                    changed = g->can_settle[n] = true;
    }
    while (stuck < count && g->can_settle[stuck])
        stuck++;
    return stuck;
}

static void tell_way_to(const struct search *s, uint32_t number)
{
    const struct origin *o = &s->origins[number];
    const struct move *move = &s->moves[o->move];

    if (number == 0)
        return;
    tell_way_to(s, o->parent);
    printf("    %d %s", o->node, move->text);
    if (move->ways > 1)
        printf(" %d", o->way);
    putchar('\n');
}

/* Returns the new number of moves. */
static int add_moves(struct search *s, int count, const struct move *moves)
{
    for (; moves->make != NULL; moves++) {
        if (count == MOVES_MAX) {
            fprintf(stderr, "a model may have at most %d moves\n", MOVES_MAX);
            exit(2);
        }
        s->moves[count++] = *moves;
    }
    return count;
}

static void search_init(struct search *s, const struct model *m, const struct progress *progress, uint32_t max)
{
    *s = (struct search){.model = m, .progress = progress, .max = max};
    s->own_moves = add_moves(s, 0, m->moves);
    s->queue = must_have(calloc(max / QUEUE_SHARE, m->state_bytes));
    s->copy = must_have(calloc(1, m->state_bytes + sizeof *s->copy));
    s->origins = must_have(calloc(max, sizeof *s->origins));
    s->table = must_have(calloc(max, 2 * sizeof *s->table));
    if (progress == NULL)
        return;
    add_moves(s, s->own_moves, progress->outside_moves);
    s->graph.numbers = must_have(calloc(max, 2 * sizeof *s->graph.numbers));
    s->graph.ends = must_have(calloc(max, sizeof *s->graph.ends));
    s->graph.can_settle = must_have(calloc(max, sizeof *s->graph.can_settle));
}

static void search_release(struct search *s)
{
    free(s->graph.targets);
    free(s->graph.can_settle);
    free(s->graph.ends);
    free(s->graph.numbers);
    free(s->table);
    free(s->origins);
    free(s->copy);
    free(s->queue);
}

/* Whether it ends as it should: the rules hold, a mistake does not. */
static bool explore(const struct model *m, const struct progress *progress, int trial, bool wide, bool tell)
{
    static const char *const words[] = {
        [HOLDS] = "nothing broken", [BROKEN] = "broken", [STUCK] = "stuck", [UNFINISHED] = "not finished"};
    struct search s;
    enum outcome outcome = HOLDS;

    search_init(&s, m, progress, wide || tell ? STATES_WIDE : STATES_SHORT);
    m->begin(s.queue, trial, wide);
    keep(&s, (struct origin){0});
    for (uint32_t at = 0; at < s.count && outcome == HOLDS; at++)
        outcome = expand(&s, at);
    uint32_t culprit = s.count - 1;

    if (outcome == HOLDS && progress != NULL) {
        culprit = find_stuck(&s.graph, s.count);
        outcome = culprit < s.count ? STUCK : HOLDS;
    }
    bool is_caught = outcome == BROKEN || outcome == STUCK, passes = m->trials[trial].holds ? outcome == HOLDS : is_caught;

    printf("%s %s: %s after %u states\n", passes ? "PASS" : "FAIL", m->trials[trial].name, words[outcome], s.count);
    if (is_caught && (tell || !passes))
        tell_way_to(&s, culprit);
    search_release(&s);
    return passes;
}

int explore_main(const struct model *m, int argc, char **argv)
{
    return explore_main_with_progress(m, NULL, argc, argv);
}

int explore_main_with_progress(const struct model *m, const struct progress *progress, int argc, char **argv)
{
    bool wide = argc > 1 && strcmp(argv[1], "long") == 0, one = argc > 1 && !wide;
    int passed = 0, tried = 0;

    for (int i = 0; m->trials[i].name != NULL; i++) {
        if (one ? strcmp(argv[1], m->trials[i].name) != 0 : m->trials[i].wide_only && !wide)
            continue;
        passed += explore(m, progress, i, wide, one);
        tried++;
    }
    if (tried == 0) {
        fprintf(stderr, "no trial is called '%s'; a run without arguments names them\n", argv[1]);
        return 2;
    }
    printf("%d passed, %d failed\n", passed, tried - passed);
    return passed != tried;
}
