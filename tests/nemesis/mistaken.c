/* Linked into dfs or mount_driver.c, it enables the bug that MISTAKE in the environment names: `no_fence` is FS_BUG_NO_FENCE. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "needle/injected.h"

#define PREFIX_END "BUG_"

static const char *mistake;

__attribute__((constructor)) static void choose_mistake(void)
{
    mistake = getenv("MISTAKE");
}

bool bug_is_injected(const char *constant)
{
    if (mistake == NULL)
        return false;
    const char *name = strstr(constant, PREFIX_END) + strlen(PREFIX_END);
    return strcasecmp(name, mistake) == 0;
}
