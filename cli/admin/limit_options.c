/* Shows a limit in the same way for everything that can have one. */
#include "cli/admin/limit_options.h"

#include <inttypes.h>
#include <stdio.h>

#include "net/text/reporter.h"

bool limit_is_given(const struct tool_options *o)
{
    return o->sets_rate || o->sets_iops;
}

struct limit_text limit_describe(struct rate_limit limit)
{
    struct limit_text out = {"none"};
    size_t used = 0;

    if (limit.bytes_per_s != 0)
        used = (size_t)snprintf(out.text, sizeof out.text, "%.32s/s", phrase_bytes(limit.bytes_per_s).text);
    if (limit.iops != 0)
        snprintf(out.text + used, sizeof out.text - used, "%s%" PRIu64 " IOPS", used != 0 ? ", " : "", limit.iops);
    return out;
}

void limit_put(struct jsonw *w, struct rate_limit limit)
{
    jsonw_put_u64(w, "RateBytes", limit.bytes_per_s);
    jsonw_put_u64(w, "Iops", limit.iops);
}
