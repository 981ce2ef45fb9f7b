/* Keeps the ids of the keys, and the leader's last verdict on them. */
#include "gateway/s3/data/key_agreement.h"

#include <sodium.h>
#include <stdatomic.h>

#include "gateway/s3/data/master_keys.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

#define ID_DIGITS (2 * MASTER_KEY_ID_BYTES)
#define OUTLIER   UINT32_MAX

static char ids[MASTER_KEYS_MAX * ID_DIGITS + 1]; /* constant once has_begun is set */
static atomic_bool has_begun, is_pending;
static atomic_uint verdict;

void key_agreement_expect(void)
{
    is_pending = true;
}

bool key_agreement_is_pending(void)
{
    return is_pending;
}

void key_agreement_begin(const struct master_keys *k)
{
    for (size_t i = 0; i < k->count; i++)
        sodium_bin2hex(ids + i * ID_DIGITS, ID_DIGITS + 1, k->keys[i].id, MASTER_KEY_ID_BYTES);
    if (k->count == 0)
        is_pending = false;
    has_begun = true;
}

bool key_agreement_put(struct text_buffer *form)
{
    if (!has_begun)
        return false;
    text_printf(form, "&s3=%s", ids);
    return true;
}

/* A leader that may not have heard all gateways yet responds with 204. */
void key_agreement_take(int status, struct bytes body)
{
    uint64_t index;

    if (status != 200)
        return;
    verdict = bytes_u64(body, &index) ? (uint32_t)min_u64(index, MASTER_KEYS_MAX) : OUTLIER;
    is_pending = false;
}

uint32_t key_agreement_index(void)
{
    return verdict;
}

const char *key_agreement_obstacle(void)
{
    if (verdict == OUTLIER)
        return "its -s3.keyFile lacks the key with which the other gateways encrypt";
    return is_pending ? "it has not compared its -s3.keyFile with those of the other gateways yet" : NULL;
}
