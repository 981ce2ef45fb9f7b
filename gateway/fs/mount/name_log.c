#include "gateway/fs/mount/name_log.h"

#include <string.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"

#define SLOTS_MIN  64u
#define PROBES_MAX 64u /* users can choose names that collide, and those are then stored repeatedly */

/* Returns the slot that has the name, or else an empty one, or NULL. */
static uint32_t *find_slot(const struct name_log *log, struct bytes name)
{
    uint32_t hash = crc32c(0, name.p, name.n);

    for (uint32_t i = 0; i < PROBES_MAX; i++) {
        uint32_t *slot = &log->slots[(hash + i * (i + 1) / 2) & (log->slot_count - 1)];

        if (*slot == 0 || bytes_eq(name, bytes_str(log->names + *slot - 1)))
            return slot;
    }
    return NULL;
}

static void rebuild_table(struct name_log *log)
{
    memset(log->slots, 0, log->slot_count * sizeof *log->slots);
    log->name_count = 0;
    for (uint32_t at = 0; at < log->bytes;) {
        struct bytes name = bytes_str(log->names + at);
        uint32_t *slot = find_slot(log, name);

        if (slot != NULL)
            *slot = at + 1;
        log->name_count++;
        at += (uint32_t)name.n + 1;
    }
}

int name_log_add(struct name_log *log, struct bytes name, uint64_t *position)
{
    if (log->name_count >= log->slot_count / 2) {
        if (!ARRAY_RESERVE(log->slots, log->slot_count, max_u64(SLOTS_MIN, 2 * (uint64_t)log->slot_count)))
            return DFS_ENOMEM;
        rebuild_table(log);
    }
    uint32_t *slot = find_slot(log, name);

    if (slot != NULL && *slot != 0) {
        *position = log->dropped_bytes + *slot - 1;
        return 0;
    }
    if (!ARRAY_RESERVE(log->names, log->cap, log->bytes + name.n + 1))
        return DFS_ENOMEM;
    if (slot != NULL)
        *slot = log->bytes + 1;
    *position = log->dropped_bytes + log->bytes;
    memcpy(log->names + log->bytes, name.p, name.n);
    log->bytes += (uint32_t)name.n + 1;
    log->names[log->bytes - 1] = '\0';
    log->name_count++;
    return 0;
}

const char *name_log_at(const struct name_log *log, uint64_t position)
{
    if (position < log->dropped_bytes || position - log->dropped_bytes >= log->bytes)
        return NULL;
    const char *name = log->names + (position - log->dropped_bytes);

    return name == log->names || name[-1] == '\0' ? name : NULL;
}

void name_log_trim(struct name_log *log, uint32_t bytes_max)
{
    if (log->bytes <= bytes_max)
        return;
    uint32_t half = log->bytes / 2;
    uint32_t dropped = half + (uint32_t)strlen(log->names + half) + 1;

    log->dropped_bytes += dropped;
    log->bytes -= dropped;
    memmove(log->names, log->names + dropped, log->bytes);
    rebuild_table(log);
}

void name_log_release(struct name_log *log)
{
    free(log->names);
    free(log->slots);
}
