/* Allocates and frees the in-memory state of a volume's version table, the file that caches the cookie, checksum and time of each
 * record (version_state.h). */
#include "volume/engine/core/version_state.h"

#include <stdlib.h>

struct version_table *version_table_new(void)
{
    struct version_table *t = calloc(1, sizeof *t);

    if (t != NULL)
        pthread_mutex_init(&t->lock, NULL);
    return t;
}

void version_table_free(struct version_table *t)
{
    pthread_mutex_destroy(&t->lock);
    free(t->pending);
    free(t);
}
