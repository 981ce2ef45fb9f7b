/* Linked with the objects of dfs, it makes a program with the mistake that MISTAKE in the environment names. */
#include <stdlib.h>
#include <string.h>

#include "volume/engine/mistakes.h"

__attribute__((constructor)) static void choose_mistake(void)
{
    static const char *const names[] = {
        [MISTAKE_NONE] = "none",
        [MISTAKE_NO_GENERATION_CHECK] = "no_generation_check",
        [MISTAKE_NO_SPOOL] = "no_spool",
        [MISTAKE_RETURNED_COPY_SERVES] = "returned_copy_serves",
        [MISTAKE_VACUUM_DROPS_TOMBSTONES] = "vacuum_drops_tombstones",
        [MISTAKE_UNDOS_FORGOTTEN] = "undos_forgotten",
        [MISTAKE_DIGEST_BLIND] = "digest_blind",
    };
    const char *name = getenv("MISTAKE");

    for (size_t i = 0; name != NULL && i < sizeof names / sizeof *names; i++)
        if (strcmp(name, names[i]) == 0)
            mistake_for_tests = (enum mistake)i;
}
