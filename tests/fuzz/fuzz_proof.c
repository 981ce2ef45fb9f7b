/* Any bytes as a proof of the cluster key, and as the destination that a proof names. */
#include "needle/check.h"
#include "net/auth/node_identity.h"
#include "net/keyring.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct proof_request q = {.method = BYTES_LIT("GET"), .path = BYTES_LIT("/status")};
    static const struct node_identity own = {"node1", 8080, 18080, 7};
    struct bytes input = bytes_of(data, size);
    struct proof_destination to;

    CHECK(keyring_set(&(struct keyring){.keys = {{1}, {2}}, .count = 2}) == 0);
    CHECK(proof_check(input, &q, &to) == (size == 0 ? PROOF_MISSING : PROOF_WRONG));
    (void)proof_fits_body(input, input);
    CHECK(!node_identity_matches(&own, -1, &(struct proof_destination){input, 8081}));
    return 0;
}
