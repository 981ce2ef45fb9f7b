/* Passes the master's volume size limit to the writers, which seal and unseal their volumes accordingly. */
#include <stdlib.h>

#include "needle/check.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/preallocate.h"

struct limit_cmd {
    struct writer_cmd cmd;
    struct disk_location *loc;
};

static void set_limit(struct volume *v, uint64_t bytes)
{
    v->size_limit_bytes = bytes;
    if (v->append_pos >= volume_stop_bytes(v))
        volume_set_no_write(v, VOLUME_SEALED, NULL);
    else
        volume_clear_no_write(v, VOLUME_SEALED);
}

static void run_limit(struct writer_cmd *cmd)
{
    struct limit_cmd *c = CONTAINER_OF(cmd, struct limit_cmd, cmd);
    struct volume **list;
    uint32_t count;

    if (store_volumes(c->loc->store, &list, &count) == 0) {
        for (uint32_t i = 0; i < count; i++)
            if (list[i]->location == c->loc && (atomic_load(&list[i]->no_write) & VOLUME_LOADING) == 0)
                set_limit(list[i], shared_size_limit(c->loc->shared));
        store_volumes_free(list, count);
    }
    free(c);
}

void store_post_size_limit(struct disk_location *loc)
{
    struct limit_cmd *c = calloc(1, sizeof *c);

    if (c == NULL)
        return; /* volumes keep the limit they had */
    c->cmd.run = run_limit;
    c->loc = loc;
    writer_post(loc->inbox, &c->cmd);
}

void store_set_size_limit(struct store *s, uint64_t bytes)
{
    if (atomic_exchange(&s->shared.size_limit_bytes, bytes) == bytes || atomic_load(&s->shared.stopping))
        return;
    for (uint32_t i = 0; i < s->location_count; i++)
        if (!disk_location_is_released(s->locations[i]))
            store_post_size_limit(s->locations[i]);
}
