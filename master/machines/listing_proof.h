/* A report shows by this that its sender has the key that callers use now.  The gate does not, because it may have admitted the
 * request under the previous key.  Any thread. */
#ifndef DFS_MASTER_MACHINES_LISTING_PROOF_H
#define DFS_MASTER_MACHINES_LISTING_PROOF_H

#include "master/machines/grant.h"

/* There must be a key. */
static inline void listing_proof(const uint8_t public_key[MACHINE_KEY_BYTES], uint8_t out[KEYRING_KEY_BYTES])
{
    char text[sizeof ROUTE_OF_REPORT + MACHINE_KEY_BYTES] = ROUTE_OF_REPORT;

    memcpy(text + sizeof ROUTE_OF_REPORT, public_key, MACHINE_KEY_BYTES);
    keyring_derive(0, bytes_of(text, sizeof text), out);
}

#endif
