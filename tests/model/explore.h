/* Explores every order of a model's steps, shortest first, and prints the path to the first state that violates a rule.
 * usage: MODEL            the rules must hold, and each known mistake must be caught
 *        MODEL long       the same within wider bounds
 *        MODEL TRIAL      only that trial; prints how a mistake goes wrong
 * To change a rule, change it in the model first and add a mistake that omits it. Then change the design page and the code. */
#ifndef DFS_TESTS_MODEL_EXPLORE_H
#define DFS_TESTS_MODEL_EXPLORE_H

#include <stddef.h>

/* Something that a node may do, in one of several ways. */
struct move {
    const char *text; /* printed after the node's number, and before the way if there are several */
    int ways;
    bool (*make)(void *state, int node, int way); /* false: not possible now */
};

/* The rules as they are, which must hold, or with a mistake, which must be caught. */
struct trial {
    const char *name;
    bool holds, wide_only;
};

/* States are told apart by a 64-bit hash of their bytes, so they have no padding. */
struct model {
    size_t state_bytes;
    int nodes;
    const struct move *moves;   /* ends with an empty one */
    const struct trial *trials; /* the same */
    void (*begin)(void *zeroed_state, int trial, bool wide);
    bool (*broken)(const void *state);
    /* Either may be NULL.  The first drops what makes no difference after a move; the second renames the nodes of a copy, so that
     * mirror images are tried once. */
    void (*forget)(void *state);
    void (*sort)(void *state);
};

/* A claim that no work gets stuck: from every state, the model's own moves alone can reach a settled one. */
struct progress {
    const struct move *outside_moves; /* those of clients, operators and faults; ends with an empty one */
    bool (*is_settled)(const void *state);
};

/* The whole of main(); closes with `N passed, N failed`. */
int explore_main(const struct model *m, int argc, char **argv);

/* The same with that claim.  It takes four more bytes for each move made. */
int explore_main_with_progress(const struct model *m, const struct progress *progress, int argc, char **argv);

#endif
