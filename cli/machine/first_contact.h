/* The masters of a new cluster agree on its key before any of them serves or bootstraps.
 *
 * Each founder stores a key pair, shows the public key at its HTTP port, and dials the other addresses of -peers for theirs.  It
 * believes nothing that a caller says, so only a machine that holds or intercepts a listed address in that time can get in.  The
 * founder with the lowest address generates the key, unless another has the certificate authority of a restore.  It does so once
 * all others have stored its public key, and lists exactly them in its dfs.key.  Its master then gives the key to those.  Every
 * step is in the files, so the same command goes on after a crash. */
#ifndef DFS_CLI_MACHINE_FIRST_CONTACT_H
#define DFS_CLI_MACHINE_FIRST_CONTACT_H

#include <jansson.h>

#include "conf/config.h"
#include "master/machines/dfs_key.h"
#include "master/raft/peer_list.h"

/* What a founder shows in its status. */
struct founder_offer {
    uint8_t public_key[MACHINE_KEY_BYTES];
    json_int_t peers;             /* the digest of its list */
    const char *expects_key_from; /* a public key in hexadecimal, or ""; it points into the status */
    bool has_authority;
};

/* Accepts any document, and NULL.  Returns false if it is not that of a founder. */
bool founder_offer_read(const json_t *status, struct founder_offer *out);
/* Blocks for up to an hour, on the main thread after daemon_prepare().  *k is the stored file, without a cluster key.  Returns 0
 * when both have the key, or when a peer runs without one, as this master then does.  DFS_ECANCELLED after SIGTERM or SIGINT.  It
 * logs other failures, of which DFS_EDENIED needs an operator. */
int first_contact(const struct config *c, const struct peer_list *peers, const struct addr *self, struct dfs_key *k);

#endif
