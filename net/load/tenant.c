/* Builds and checks the names of tenants. */
#include "net/load/tenant.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "net/sys/rand.h"

#define HASH_SUFFIX_BYTES sizeof "~0123456789abcdef"

static const char *const prefixes[] = {
    [TENANT_BUCKET] = "bucket:",         [TENANT_DISK] = "disk:", [TENANT_SUBVOLUME] = "subvolume:", [TENANT_FS] = "fs:",
    [TENANT_COLLECTION] = "collection:", [TENANT_KEY] = "key:",   [TENANT_CLIENT] = "client:",
};

static bool is_allowed(char c)
{
    return c > ' ' && c <= '~';
}

static uint64_t hash_of(struct bytes name)
{
    uint64_t hash = name.n;

    for (size_t at = 0; at < name.n; at += sizeof hash) {
        uint64_t word = 0;

        memcpy(&word, name.p + at, min_u64(sizeof word, name.n - at));
        hash = rand_mix64(hash ^ word);
    }
    return hash;
}

const char *tenant_name(enum tenant_kind kind, struct bytes name, char out[TENANT_NAME_MAX])
{
    char *end = stpcpy(out, prefixes[kind]);
    size_t room = TENANT_NAME_MAX - 1 - (size_t)(end - out);

    for (size_t i = 0; i < min_u64(name.n, room); i++, end++) {
        *end = name.p[i];
        if (!is_allowed(*end))
            *end = '?';
    }
    *end = '\0';
    if (name.n > room) /* tenants with one name would share their turns and their limit */
        snprintf(out + TENANT_NAME_MAX - HASH_SUFFIX_BYTES, HASH_SUFFIX_BYTES, "~%016" PRIx64, hash_of(name));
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
    return hash_of(bytes_str(name));
}
