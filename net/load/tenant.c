/* Builds and checks the names of tenants. */
#include "net/load/tenant.h"

#include <string.h>

#include "net/sys/rand.h"

static const char *const prefixes[] = {
    [TENANT_BUCKET] = "bucket:",         [TENANT_DISK] = "disk:", [TENANT_SUBVOLUME] = "subvolume:", [TENANT_FS] = "fs:",
    [TENANT_COLLECTION] = "collection:", [TENANT_KEY] = "key:",   [TENANT_CLIENT] = "client:",
};

static bool is_allowed(char c)
{
    return c > ' ' && c <= '~';
}

const char *tenant_name(enum tenant_kind kind, struct bytes name, char out[TENANT_NAME_MAX])
{
    char *end = stpcpy(out, prefixes[kind]);

    for (size_t i = 0; i < name.n && end < out + TENANT_NAME_MAX - 1; i++, end++) {
        *end = name.p[i];
        if (!is_allowed(*end))
            *end = '?';
    }
    *end = '\0';
    return out;
}

bool tenant_has_kind(struct bytes name, enum tenant_kind kind)
{
    struct bytes prefix = bytes_str(prefixes[kind]);

    return name.n >= prefix.n && memcmp(name.p, prefix.p, prefix.n) == 0;
}

bool tenant_is_of_gateway(struct bytes name)
{
    if (name.n >= TENANT_NAME_MAX)
        return false;
    for (size_t i = 0; i < name.n; i++)
        if (!is_allowed(name.p[i]))
            return false;
    for (enum tenant_kind kind = TENANT_BUCKET; kind <= TENANT_FS; kind++)
        if (tenant_has_kind(name, kind))
            return true;
    return bytes_eq(name, BYTES_LIT(TENANT_MAINTENANCE));
}

uint64_t tenant_id(const char *name)
{
    size_t length = strlen(name);
    uint64_t hash = length;

    for (size_t at = 0; at < length; at += sizeof hash) {
        uint64_t word = 0;

        memcpy(&word, name + at, min_u64(sizeof word, length - at));
        hash = rand_mix64(hash ^ word);
    }
    return hash;
}
