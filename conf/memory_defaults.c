#include "conf/memory_defaults.h"

#include <inttypes.h>
#include <stdlib.h>

#include "conf/config.h"
#include "needle/check.h"

#define CACHES_GROW_FROM_MB  (2u << 10)
#define BUFFERS_GROW_FROM_MB (32u << 10)

/* All of them are in MB.  -master.fileSizeLimitMB is not among them, because a lower value would reject files that fit. */
static const struct share {
    enum command_id daemon;
    const char *option;
    unsigned limit_divisor;  /* a low limit of the cgroup reduces the default to this share */
    unsigned growth_divisor; /* it grows by this share of the memory beyond grows_from_mb; 0: it does not grow */
    unsigned grows_from_mb;
} shares[] = {
    {CMD_VOLUME, "poolMB", 8, 256, BUFFERS_GROW_FROM_MB}, /* responses may use as much again */
    {CMD_VOLUME, "stageMB", 64, 0, 0},
    {CMD_VOLUME, "dirtyMB", 16, 0, 0}, /* the cgroup is charged for dirty pages; more of them would risk more data */
    {CMD_S3, "poolMB", 8, 128, BUFFERS_GROW_FROM_MB},
    {CMD_S3, "requestMB", 6, 0, 0},
    {CMD_S3, "cacheMB", 32, 8, CACHES_GROW_FROM_MB}, /* its rows are larger than those of a file system */
    {CMD_FS, "cacheMB", 16, 16, CACHES_GROW_FROM_MB},
    {CMD_NBD, "bufferMB", 4, 128, BUFFERS_GROW_FROM_MB},
};

static uint64_t growth_mb(const struct share *s, uint64_t memory_mb)
{
    if (s->growth_divisor == 0 || memory_mb <= s->grows_from_mb)
        return 0;
    return (memory_mb - s->grows_from_mb) / s->growth_divisor;
}

int memory_defaults_apply(struct config *c, enum command_id cmd, uint64_t machine_bytes, uint64_t limit_bytes)
{
    uint64_t memory_mb = min_u64(machine_bytes, limit_bytes) >> 20;
    int rc = 0;

    for (const struct share *s = shares; s < shares + ARRAY_LEN(shares); s++) {
        const struct option_origin *given = config_origin(c, s->option, command_scope(s->daemon));
        const struct option *o = &option_table[given - c->given];
        uint64_t usual_mb = strtoull(o->dflt, NULL, 10);
        uint64_t grown_mb = min_u64(usual_mb + growth_mb(s, memory_mb), (uint64_t)o->max);
        uint64_t allowed_mb = max_u64((limit_bytes >> 20) / s->limit_divisor, (uint64_t)o->min);
        uint64_t mb = allowed_mb < usual_mb ? allowed_mb : grown_mb;
        bool is_limited = mb < usual_mb || limit_bytes < machine_bytes;
        char value[24];

        if (!option_applies(o, cmd) || given->value != NULL || mb == usual_mb)
            continue;
        snprintf(value, sizeof value, "%" PRIu64, mb);
        rc |= option_set_in_section(c, cmd, s->daemon, s->option, value,
                                    is_limited ? "default for the cgroup's memory limit" : "default for the machine's memory");
    }
    return rc;
}
