/* Tries every order of a model's steps, shortest first, and tells the way to the first state that must not be.
 *
 * usage: MODEL            the rules must hold, and each known mistake must be caught
 *        MODEL long       the same within wider bounds
 *        MODEL MISTAKE    prints how that one goes wrong
 *
 * To change a rule: change it in the model first, with a mistake that leaves it out, then in the text and the code. */
#ifndef DFS_TESTS_MODEL_EXPLORE_H
#define DFS_TESTS_MODEL_EXPLORE_H

#include <stdbool.h>
#include <stddef.h>

/* Something that a master may do, in one of several ways. */
struct move {
    const char *text; /* told behind the master's number, and before the way if there are several */
    int ways;
    bool (*make)(void *state, int master, int way); /* false: not possible now */
};

/* States are compared as bytes, so they have no padding. */
struct model {
    size_t state_bytes;
    int masters;
    const struct move *moves;    /* ends with an empty one */
    const char *const *mistakes; /* [0] names the rules as they are; ends with NULL */
    void (*begin)(void *zeroed_state, int mistake, bool wide);
    bool (*broken)(const void *state);
};

/* The whole of main(); closes with `N passed, N failed`. */
int explore_main(const struct model *m, int argc, char **argv);

#endif
