/* Lets tests scale grants and ranges down with their volumes. */
#include "gateway/journal/assign_limit.h"

#include <stdlib.h>

#include "needle/injected.h"

uint64_t assign_limit_bytes(uint64_t usual_bytes)
{
    const char *text = INJECTED_SETTING("DFS_TEST_ASSIGN_MB");

    return text != NULL ? (uint64_t)strtoul(text, NULL, 10) << 20 : usual_bytes;
}
