/* Finds "key":123 in JSON that comes in pieces and may be megabytes long, without keeping any of it.  Quotes inside a text are
 * escaped, so no content can pose as the key.  Pure; any thread. */
#ifndef DFS_VOLUME_REPLICA_NUMBER_SCAN_H
#define DFS_VOLUME_REPLICA_NUMBER_SCAN_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

struct number_scan {
    const char *key; /* with its quotes and the colon: "\"size\":" */
    uint64_t wanted; /* in: a value to look for */
    uint64_t first;  /* out: the key's first value, 0 when there is none */
    bool has_first, has_wanted;

    /* private */
    uint32_t matched;
    bool in_number;
    uint64_t value;
};

/* The next piece; numbers count when the byte behind them has come. */
void number_scan_feed(struct number_scan *s, struct bytes in);

#endif
