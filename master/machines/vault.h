/* The cluster's secrets in the form in which the Raft log holds them: encrypted under the newest cluster key, with an envelope for
 * each master, which gives it that key.  Pure, except for randomness; any thread. */
#ifndef DFS_MASTER_MACHINES_VAULT_H
#define DFS_MASTER_MACHINES_VAULT_H

#include "master/machines/dfs_key.h"
#include "master/machines/token.h"

#define VAULT_TOKENS_MAX 64u

struct vault_token {
    uint8_t secret[TOKEN_BYTES];
    uint8_t role;       /* enum machine_role */
    uint32_t uses_left; /* a token without any stays until it expires, so that a join can be repeated */
    uint64_t expires_s;
};

struct vault {
    struct shared_secrets shared;
    bool needs_rotation; /* another one follows the present one */
    uint32_t token_count;
    struct vault_token tokens[VAULT_TOKENS_MAX];
};

/* Appends to `out`, whose rc reports a failure.  The vault must have a key. */
void vault_seal(const struct vault *v, struct codec *out);
/* Opens it by this machine's envelope, or else by one of its keys.  Accepts any bytes.  DFS_EDENIED, DFS_ECORRUPT. */
int vault_open(struct bytes sealed, const struct dfs_key *own, struct vault *out);

#endif
