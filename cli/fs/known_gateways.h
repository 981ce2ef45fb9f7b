/* The gateways that a mount or a disk's relay has learned, kept for its next start in an address file (net/client/address_file.h).
 * The key file itself is never changed: it may be read-only, a copy of a Kubernetes secret, or about to be renewed.  The file
 * belongs to the key's id and its list of gateways, so an operator who edits that list starts afresh.  One thread at a time. */
#ifndef DFS_CLI_FS_KNOWN_GATEWAYS_H
#define DFS_CLI_FS_KNOWN_GATEWAYS_H

#include "gateway/map/partitions/partitions.h"

struct known_gateways;

/* Adds the stored gateways to key->gateways.  The key is borrowed.  Blocks.  DFS_ENOMEM. */
int known_gateways_new(struct partition_key *key, struct known_gateways **out);
/* For partitions_options.on_gateways, with the struct as its argument.  It stores new addresses in the background. */
void known_gateways_take(void *arg, const char *gateways, const char *source);
/* Waits for a write.  NULL is allowed. */
void known_gateways_free(struct known_gateways *k);

#endif
