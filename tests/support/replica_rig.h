/* One replica for tests of store_replica.h, with versions described by a few numbers and a wall clock that the test sets. Aborts
 * if its own setup fails. */
#ifndef DFS_TESTS_SUPPORT_REPLICA_RIG_H
#define DFS_TESTS_SUPPORT_REPLICA_RIG_H

#include "tests/support/engine.h"
#include "volume/engine/store_replica.h"

#define RRIG_VOLUME 3u
#define RRIG_SECOND_NS 1000000000ull

/* The data follow from key and length. */
struct rrig_version {
    uint64_t key, time_ns;
    bool live;
    uint32_t bytes;
    bool mortal; /* it has a ttl of a minute */
};

struct rrig {
    struct engine e;
    struct store_options o;
    struct replica_guard guard;
    uint8_t version;
};

extern _Atomic uint64_t rrig_now_ns;
/* Clock, log and random numbers; first in main().  Returns DFS_TEST_SEED, or 1. */
uint64_t rrig_init(void);

/* Opens the directory, creates the volume if necessary, and sets c->guard. */
void rrig_open(struct rrig *c, const char *dir, enum needle_map_kind kind);
void rrig_guard(struct rrig *c, struct replica_guard guard);
struct replica_facts rrig_facts(struct rrig *c);

/* A replica write. w (may be NULL) supplies the generation and the rollback, and receives the result. */
int rrig_write(struct rrig *c, struct rrig_version v, struct needle_write *w);
/* Returns the version as a peer would send it; the record is malloc'd. */
struct replica_version rrig_record(const struct rrig *c, struct rrig_version v);
/* Merges with the current terms. Returns the error of the call, or else the result for the last version. */
int rrig_merge(struct rrig *c, uint64_t yields_ns, const struct rrig_version *v, uint32_t count);
int rrig_checkpoint(struct rrig *c);
int rrig_vacuum(struct rrig *c);

/* By needle/FORMAT.md; 0 for a tombstone. */
uint64_t rrig_hash(const struct rrig *c, struct rrig_version v);
/* Whether that is what a reader gets. */
bool rrig_serves(struct rrig *c, struct rrig_version v);
/* The time of the key's tombstone in the files, if it is later than after_ns. */
uint64_t rrig_tombstone(struct rrig *c, uint64_t key, uint64_t after_ns);

#endif
