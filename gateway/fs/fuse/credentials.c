#include "gateway/fs/fuse/credentials.h"

#include <inttypes.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROC_PATH_MAX 64u

/* Whether the line is that field, and its decimal numbers include `id`. */
static bool lists_id(const char *line, const char *field, uint32_t id)
{
    char *end;

    if (strncmp(line, field, strlen(field)) != 0)
        return false;
    for (const char *at = line + strlen(field);; at = end) {
        unsigned long number = strtoul(at, &end, 10);

        if (end == at)
            return false;
        if (number == id)
            return true;
    }
}

/* Any user can have all capabilities in a user namespace of their own. */
static bool shares_user_namespace(const struct mount_request *r)
{
    char path[PROC_PATH_MAX];
    struct stat own, other;

    snprintf(path, sizeof path, "/proc/%" PRIu32 "/ns/user", r->thread);
    if (stat("/proc/self/ns/user", &own) != 0 || stat(path, &other) != 0)
        return r->uid == 0;
    return own.st_ino == other.st_ino;
}

void credentials_inspect(const struct mount_request *r, uint32_t group, struct mount_caller *caller)
{
    static const char effective[] = "CapEff:";
    char path[PROC_PATH_MAX], *line = NULL;
    size_t cap = 0;
    uint64_t capabilities = 0;
    bool has_uid = false, is_in_group = false;

    snprintf(path, sizeof path, "/proc/%" PRIu32 "/status", r->thread);
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return;
    while (getline(&line, &cap, f) != -1) {
        has_uid |= lists_id(line, "Uid:", r->uid);
        is_in_group |= lists_id(line, "Groups:", group);
        if (strncmp(line, effective, strlen(effective)) == 0)
            capabilities = strtoull(line + strlen(effective), NULL, 16);
    }
    free(line);
    fclose(f);
    if (!has_uid) /* /proc belongs to another PID namespace */
        return;
    caller->is_in_group |= is_in_group;
    caller->has_fsetid = (capabilities & (UINT64_C(1) << CAP_FSETID)) != 0 && shares_user_namespace(r);
}
