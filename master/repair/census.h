/* How the copies of all volumes stand: what one round of the planner has counted, and the same in sentences.  Pure; any thread. */
#ifndef DFS_MASTER_REPAIR_CENSUS_H
#define DFS_MASTER_REPAIR_CENSUS_H

#include <stdbool.h>

#include "net/addr.h"
#include "net/text/reporter.h"

#define CENSUS_SERVERS_MAX 6u
#define CENSUS_EXAMPLES_MAX 3u
#define CENSUS_EXAMPLE_BYTES 600u

/* A volume may have several. */
enum trait {
    TRAIT_LACKING,     /* fewer full copies are there than it should have, but one at least */
    TRAIT_UNAVAILABLE, /* none is there */
    TRAIT_FILLING,
    TRAIT_SURPLUS,
    TRAIT_MISPLACED,
    TRAIT_DIFFERING,
    TRAIT_UNCHECKED,
    TRAIT_MOVING,      /* for a drain or a balance */
    TRAIT_BLOCKED,     /* the planner can do nothing for it */
    TRAIT_WAITING,     /* for the repair delay or the brake */
    TRAIT_CHANGING,    /* its set is, in the log */
    TRAIT_CORRUPT,
    TRAITS,
};
#define TRAIT(name) (1u << TRAIT_##name)

struct census_server {
    char url[ADDR_TEXT_MAX];
    uint32_t volumes;
    uint64_t since_s; /* absent ones */
    uint64_t bytes;   /* drained ones */
};

/* The first few of `count`. */
struct census_servers {
    struct census_server first[CENSUS_SERVERS_MAX];
    uint32_t count;
};

struct census_examples {
    char first[CENSUS_EXAMPLES_MAX][CENSUS_EXAMPLE_BYTES];
    uint32_t count;
};

struct census {
    uint64_t began_ms; /* loop time at which its round began */
    uint32_t volumes;
    uint32_t with[TRAITS];
    uint32_t balance_moves;
    uint64_t corrupt_records, mended_records;
    uint64_t left_bytes, bytes_per_s; /* of the copies that are being made or are due */
    uint64_t due_s;                   /* when the first wait ends; wall clock */
    uint32_t braked_by;               /* servers that went together; 0 = the brake is off */
    char locked_by[128];              /* who has the shell's lock */
    bool locked;
    char master[ADDR_TEXT_MAX + 8]; /* who has counted: for the commands that are advised */
    struct census_servers absent;  /* with the volumes that lack a copy because of each */
    struct census_servers drained; /* with what each has still */
    struct census_server awaited;  /* one that whole volumes wait for */
    struct census_examples unavailable, blocked, corrupt, doubled;
};

/* Whether every volume has its copies, compared and in their places. */
bool census_settled(const struct census *c);
/* Whether something is wrong that will not mend by itself. */
bool census_needs_operator(const struct census *c);
/* The most important first.  has_loss: a server has told of one that its sets do not show. */
void census_words(const struct census *c, bool has_loss, const struct reporter *s);
/* Parts of that; each may say nothing. */
void census_say_places(const struct census *c, const struct reporter *s);
void census_say_repair(const struct census *c, const struct reporter *s);
void census_say_comparisons(const struct census *c, const struct reporter *s);
void census_say_moves(const struct census *c, const struct reporter *s);
/* The sentence on a server that is being drained. */
void census_say_drain(const struct census_server *server, const struct reporter *s);
/* As `say` of a speaker: keeps the sentence in a struct census_examples, if that has room. */
void census_keep_example(void *examples, const char *text);

#endif
