/* Takes the time from a stale proof. */
#include "net/auth/stale_proofs.h"

#include <sodium.h>

#include "net/sys/clock.h"
#include "net/wrong_clocks.h"

void stale_proofs_note(const char *host, struct bytes shown)
{
    uint8_t made[sizeof(uint64_t)]; /* a proof begins with its time */

    if (shown.n < 2 * sizeof made || sodium_hex2bin(made, sizeof made, shown.p, 2 * sizeof made, NULL, NULL, NULL) != 0)
        return;
    wrong_clocks_note(host, WRONG_CLOCK_IN_PROOF, (int64_t)min_u64(be64_get(made), INT64_MAX) - (int64_t)clock_wall_s());
}
