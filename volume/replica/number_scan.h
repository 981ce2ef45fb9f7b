/* Finds "key":123 in JSON that arrives in pieces and may be megabytes long, without buffering it. Quotes inside strings are
 * escaped, so no content can be mistaken for the key. Pure; any thread. */
#ifndef DFS_VOLUME_REPLICA_NUMBER_SCAN_H
#define DFS_VOLUME_REPLICA_NUMBER_SCAN_H

#include <stdint.h>

#include "needle/bytes.h"

struct number_scan {
    const char *key; /* in: the key with its quotes and the colon, such as "\"size\":" */
    uint64_t wanted; /* in: a value of the key to look for; has_wanted is set if it occurs */
    uint64_t first;  /* out: the key's first value, 0 when there is none */
    bool has_first, has_wanted;

    /* private */
    uint32_t matched;
    bool in_number;
    uint64_t value;
};

/* Scans the next piece. A number is recognized once the byte after it has arrived. */
void number_scan_feed(struct number_scan *s, struct bytes in);

#endif
