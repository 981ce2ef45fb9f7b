/* What the commands with -rate and -iops share.  Pure; any thread. */
#ifndef DFS_CLI_ADMIN_LIMIT_OPTIONS_H
#define DFS_CLI_ADMIN_LIMIT_OPTIONS_H

#include "conf/tool_options.h"
#include "net/load/rate_limit.h"
#include "net/text/jsonw.h"

struct limit_text {
    char text[128];
};

/* Whether either option is given. */
bool limit_is_given(const struct tool_options *o);
/* "10.0 MiB/s, 500 IOPS", one of the two, or "none". */
struct limit_text limit_describe(struct rate_limit limit);
/* Adds the members RateBytes and Iops. */
void limit_put(struct jsonw *w, struct rate_limit limit);

#endif
