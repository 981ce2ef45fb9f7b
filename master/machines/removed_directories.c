/* Creates and finds the records of removed data directories. */
#include "master/machines/removed_directories.h"

#include <sodium.h>

#define HASH_BYTES (MACHINE_KEY_BYTES / 2)

static struct fsm_machine record_of(const char *uuid, const char *server)
{
    const char *name = uuid[0] != '\0' ? uuid : server;
    struct fsm_machine record = {.role = MACHINE_BACKUP};

    crypto_generichash(record.public_key, HASH_BYTES, (const uint8_t *)name, strlen(name), NULL, 0);
    return record;
}

struct fsm_machine removed_directory_record(const struct fsm_location *location, uint64_t now_s)
{
    struct fsm_machine record = record_of(location->uuid, location->server);

    memcpy(record.name, location->server, sizeof record.name);
    record.removed_s = now_s;
    return record;
}

bool machine_is_removed_directory(const struct fsm_machine *record)
{
    return record->removed_s != 0 && sodium_is_zero(record->public_key + HASH_BYTES, MACHINE_KEY_BYTES - HASH_BYTES);
}

const struct fsm_machine *removed_directory(const struct fsm_machines *list, const char *uuid, const char *server)
{
    struct fsm_machine wanted = record_of(uuid, server);
    const struct fsm_machine *record = fsm_machines_find(list, wanted.public_key);

    return record != NULL && machine_is_removed_directory(record) && record->joined_s == 0 ? record : NULL;
}

bool has_directory_at(const struct fsm *state, const char *server, bool or_removed)
{
    for (const struct fsm_location *l = state->locations; l < state->locations + state->location_count; l++)
        if (l->use != LOCATION_REPLACED && strcmp(l->server, server) == 0 &&
            (or_removed || removed_directory(&state->machines, l->uuid, server) == NULL))
            return true;
    return false;
}
