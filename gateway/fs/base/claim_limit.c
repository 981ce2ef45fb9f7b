/* Reads the limit from the name of a pin. */
#include "gateway/fs/base/claim_limit.h"

#include "gateway/journal/pin_scope.h"
#include "net/text/ascii.h"

struct rate_limit claim_limit_of(const char *pin)
{
    const char *mark = strrchr(pin, CLAIM_LIMIT_MARK[0]);
    struct rate_limit limit;
    struct bytes rate, iops;

    if (strncmp(pin, PIN_PREFIX_CLAIM, strlen(PIN_PREFIX_CLAIM)) != 0 || mark == NULL ||
        strncmp(mark, CLAIM_LIMIT_MARK, strlen(CLAIM_LIMIT_MARK)) != 0)
        return (struct rate_limit){0};
    struct bytes rest = bytes_str(mark + strlen(CLAIM_LIMIT_MARK));
    bool is_valid = bytes_split(&rest, '-', &rate) && bytes_split(&rest, PIN_SCOPE_MARK, &iops) &&
                    bytes_u64(rate, &limit.bytes_per_s) && bytes_u64(iops, &limit.iops);

    return is_valid ? limit : (struct rate_limit){0};
}
