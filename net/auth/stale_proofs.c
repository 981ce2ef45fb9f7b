/* Keeps the last stale proof of each host. */
#include "net/auth/stale_proofs.h"

#include <pthread.h>
#include <sodium.h>

#include "net/sys/clock.h"

/* Longer than a rejected server waits before it calls again. */
#define KEPT_MS 15000u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct stale_proof entries[STALE_PROOFS_MAX];

/* Returns the host's own entry, or else the oldest. */
static struct stale_proof *entry_for_locked(const char *host)
{
    struct stale_proof *oldest = entries;

    for (struct stale_proof *e = entries; e < entries + STALE_PROOFS_MAX; e++) {
        if (strcmp(e->from.host, host) == 0)
            return e;
        if (e->noted_ms < oldest->noted_ms)
            oldest = e;
    }
    return oldest;
}

void stale_proofs_note(const char *peer, struct proof_headers shown)
{
    struct bytes text = shown.current.n > 0 ? shown.current : shown.legacy;
    struct stale_proof proof = {.noted_ms = clock_mono_ms()};
    uint8_t made[sizeof(uint64_t)]; /* both forms begin with their time */

    if (text.n < 2 * sizeof made || sodium_hex2bin(made, sizeof made, text.p, 2 * sizeof made, NULL, NULL, NULL) != 0)
        return;
    if (addr_parse(bytes_str(peer), &proof.from) != 0)
        return;
    proof.offset_s = (int64_t)min_u64(be64_get(made), INT64_MAX) - (int64_t)clock_wall_s();
    pthread_mutex_lock(&lock);
    *entry_for_locked(proof.from.host) = proof;
    pthread_mutex_unlock(&lock);
}

uint32_t stale_proofs_list(struct stale_proof out[STALE_PROOFS_MAX])
{
    uint32_t count = 0;

    pthread_mutex_lock(&lock);
    for (const struct stale_proof *e = entries; e < entries + STALE_PROOFS_MAX; e++)
        if (e->from.host[0] != '\0' && clock_mono_ms() - e->noted_ms < KEPT_MS)
            out[count++] = *e;
    pthread_mutex_unlock(&lock);
    return count;
}
