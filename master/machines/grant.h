/* The messages by which a machine gets the cluster's secrets.  DESIGN.md has the protocol.  Each function that makes one appends to
 * `out`, whose rc reports a failure.  Each that opens one accepts any bytes, and fails with DFS_EDENIED if the sender is not who it
 * must be, or with DFS_ECORRUPT.  Pure, except for randomness; any thread. */
#ifndef DFS_MASTER_MACHINES_GRANT_H
#define DFS_MASTER_MACHINES_GRANT_H

#include "master/machines/token.h"

#define ROUTE_OF_JOIN   "/cluster/machine/join"
#define ROUTE_OF_GRANT  "/cluster/machine/key"
#define ROUTE_OF_REPORT "/cluster/machine/report"

#define GRANT_CHALLENGE_BYTES  16u
#define GRANT_BYTES_MAX        DFS_KEY_BYTES_MAX /* of any message that holds one */
#define JOIN_REQUEST_BYTES_MAX 512u

/* What the masters tell one machine.  One that was removed gets only the generation and the masters. */
struct grant {
    uint8_t role; /* enum machine_role */
    uint64_t removed_s;
    struct shared_secrets shared;
};

/* What a machine that joins says about itself. */
struct applicant {
    uint8_t public_key[MACHINE_KEY_BYTES];
    char name[ADDR_TEXT_MAX];
    bool can_run_master;
};

/* The grant for that machine. */
void grant_init(struct grant *g, const struct shared_secrets *shared, uint8_t role, uint64_t removed_s);
/* Puts it into the machine's file. */
void grant_apply(const struct grant *g, struct dfs_key *k);

/* Only that machine can read it, but anybody could have made it. */
void grant_seal(const struct grant *g, const uint8_t to[MACHINE_KEY_BYTES], struct codec *out);
int grant_unseal(struct bytes in, const struct dfs_key *own, struct grant *out);

/* From a master to a machine that knows it.  *sender is then one of the masters in `own`. */
void grant_box(const struct grant *g, const uint8_t challenge[GRANT_CHALLENGE_BYTES], const struct dfs_key *from,
               const uint8_t to[MACHINE_KEY_BYTES], struct codec *out);
int grant_unbox(struct bytes in, const uint8_t challenge[GRANT_CHALLENGE_BYTES], const struct dfs_key *own,
                const struct known_master **sender, struct grant *out);

/* Between the holders of a token. */
void join_request_make(const struct applicant *a, const uint8_t token[TOKEN_BYTES], struct codec *out);
int join_request_open(struct bytes in, const uint8_t token[TOKEN_BYTES], struct applicant *out);
void join_response_make(const struct grant *g, const uint8_t to[MACHINE_KEY_BYTES], const uint8_t token[TOKEN_BYTES],
                        struct codec *out);
int join_response_open(struct bytes in, const uint8_t token[TOKEN_BYTES], const struct dfs_key *own, struct grant *out);

#endif
