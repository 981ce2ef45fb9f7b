/* One volume as a copy in a replica set, for tests of store_copy.h: versions that are a few numbers, and a wall clock that stands
 * still.  Aborts on failures of its own making. */
#ifndef DFS_TESTS_SUPPORT_COPY_RIG_H
#define DFS_TESTS_SUPPORT_COPY_RIG_H

#include "tests/support/engine.h"
#include "volume/engine/store_copy.h"

#define CRIG_VOLUME 3u
#define CRIG_SECOND_NS 1000000000ull

/* The data follow from key and length. */
struct crig_version {
    uint64_t key, time_ns;
    bool live;
    uint32_t bytes;
    bool mortal; /* it has a ttl of a minute */
};

struct crig {
    struct engine e;
    struct store_options o;
    struct copy_guard guard;
    uint8_t version;
};

extern _Atomic uint64_t crig_now_ns;
/* Clock, log and random numbers; first in main().  Returns DFS_TEST_SEED, or 1. */
uint64_t crig_init(void);

/* Opens the folder, makes the volume if it is not there, and sets c->guard. */
void crig_open(struct crig *c, const char *dir, enum needle_map_kind kind);
void crig_guard(struct crig *c, struct copy_guard guard);
struct copy_facts crig_facts(struct crig *c);

/* A replica write.  w (may be NULL) has the generation and the undo, and gets the answer. */
int crig_write(struct crig *c, struct crig_version v, struct needle_write *w);
/* As a sister would send it; the record is malloc'd. */
struct copy_version crig_record(const struct crig *c, struct crig_version v);
/* On the present terms.  The error of the call, else the answer for the last one. */
int crig_merge(struct crig *c, uint64_t yields_ns, const struct crig_version *v, uint32_t count);
int crig_checkpoint(struct crig *c);
int crig_vacuum(struct crig *c);

/* By needle/FORMAT.md; 0 for a tombstone. */
uint64_t crig_hash(const struct crig *c, struct crig_version v);
/* Whether that is what a reader gets. */
bool crig_serves(struct crig *c, struct crig_version v);
/* The time of the key's tombstone in the files, if it is later than after_ns. */
uint64_t crig_tombstone(struct crig *c, uint64_t key, uint64_t after_ns);

#endif
