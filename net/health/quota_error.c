/* Words the error for a collection that has reached its quota. */
#include "net/health/quota_error.h"

#include "net/health/advice.h"
#include "net/text/reporter.h"

void quota_error_text(const char *collection, uint64_t used_bytes, uint64_t quota_bytes, char out[QUOTA_ERROR_MAX])
{
    struct advice_command raise = advice_command("dfs collection set -quota SIZE %s", collection);
    int n =
        snprintf(out, QUOTA_ERROR_MAX,
                 QUOTA_ERROR_PREFIX "collection '%.100s' uses %s, and its quota is %s (a quota may be exceeded by the writes of "
                                    "one heartbeat interval). Delete blobs, or raise the quota",
                 collection, phrase_bytes(used_bytes).text, phrase_bytes(quota_bytes).text);
    int room = (int)QUOTA_ERROR_MAX - n;

    if (room > 0 && snprintf(out + n, (size_t)room, ": %s", raise.text) >= room)
        out[n] = '\0'; /* a truncated command must not be suggested */
}
