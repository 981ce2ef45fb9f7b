/* An array with a row for each server, which is searched only for the sampled requests. */
#include "bench/load/time_shares.h"

#include <stdio.h>

#include "needle/array.h"

struct time_row *time_shares_add(struct time_shares *t, const char *server, enum time_part part, uint64_t ns, uint32_t requests)
{
    uint32_t at = 0;

    t->ns[part] += (double)ns * requests;
    while (at < t->count && strcmp(t->rows[at].server, server) != 0)
        at++;
    if (at == t->count) {
        if (at == TIME_ROWS_MAX || !ARRAY_RESERVE(t->rows, t->cap, at + 1))
            return NULL;
        t->rows[t->count++] = (struct time_row){0};
        snprintf(t->rows[at].server, sizeof t->rows[at].server, "%s", server);
    }
    t->rows[at].ns[part] += (double)ns * requests;
    t->rows[at].requests[part] += requests;
    return &t->rows[at];
}

void time_shares_release(struct time_shares *t)
{
    free(t->rows);
    *t = (struct time_shares){0};
}
