/* A replica with shard sets whose content is in memory, and a model of what the replica must serve. Aborts if its own setup
 * fails. One thread. */
#ifndef DFS_TESTS_SUPPORT_CODED_RIG_H
#define DFS_TESTS_SUPPORT_CODED_RIG_H

#include "tests/support/replica_rig.h"
#include "volume/engine/store_coded.h"

#define CRIG_KEYS 12u /* keys are 1 to this */
#define CRIG_SETS 3u  /* ids of shard sets are 1 to this */

struct crig_set {
    uint8_t *content;
    uint64_t records_bytes, stub_count;
    int error;         /* of every read, if it is not 0 */
    uint64_t bad_byte; /* a read that includes this offset fails; 0 = none */
};

struct crig {
    struct rrig r;
    enum needle_map_kind map_kind;
    struct rrig_version model[CRIG_KEYS + 1]; /* by key */
    struct crig_set sets[CRIG_SETS + 1];      /* by id */
    unsigned source_calls;
};

/* Opens the directory with a trash and with the rig as its shard source, and creates the volume if necessary. */
void crig_open(struct crig *c, const char *dir);
void crig_close(struct crig *c);
void crig_free_sets(struct crig *c);

/* Writes a new version, or deletes the key. The clock advances, and the model follows if the write succeeds. */
int crig_put(struct crig *c, uint64_t key, uint32_t bytes);
int crig_delete(struct crig *c, uint64_t key);
/* Makes a shard set of the model's live versions. */
void crig_encode(struct crig *c, uint64_t shard_set);
/* A conversion whose holders confirm, without peers. */
struct conversion crig_conversion(struct crig *c, uint64_t shard_set);
int crig_convert(struct crig *c, uint64_t shard_set);

struct volume_info crig_info(struct crig *c);
bool crig_is_stub(struct crig *c, uint64_t key);
/* Returns the first key that is not served as the model has it, or 0. */
uint64_t crig_wrong_key(struct crig *c);
/* Whether the digest that is computed from the files is that of the model. */
bool crig_digest_is_right(struct crig *c);

#endif
