#include "net/sys/memory.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "needle/bytes.h"
#include "needle/check.h"

/* Where cgroup v1 and v2 keep the memory limit. */
static const struct limit {
    const char *line; /* in /proc/self/cgroup, in front of the group's path */
    const char *mount, *most, *used;
} limits[] = {
    {"0::", "/sys/fs/cgroup", "memory.max", "memory.current"},
    {"0::", "/sys/fs/cgroup", "memory.high", "memory.current"},
    {":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.usage_in_bytes"},
};

/* Reads the first line that contains `key` into `line`, and returns the text after the key, or NULL. */
static char *text_after(const char *dir, const char *name, const char *key, char line[PATH_MAX])
{
    FILE *f = snprintf(line, PATH_MAX, "%s/%s", dir, name) < PATH_MAX ? fopen(line, "re") : NULL;
    char *at = NULL;

    if (f == NULL)
        return NULL;
    while (at == NULL && fgets(line, PATH_MAX, f) != NULL)
        at = strstr(line, key);
    fclose(f);
    if (at == NULL)
        return NULL;
    *strchrnul(at, '\n') = '\0';
    return at + strlen(key);
}

static uint64_t number_after(const char *dir, const char *name, const char *key, uint64_t otherwise)
{
    char line[PATH_MAX], *text = text_after(dir, name, key, line), *end = text;
    uint64_t n = text == NULL ? 0 : strtoull(text, &end, 10);

    return end == text ? otherwise : n;
}

/* The limits of all ancestor cgroups apply too.  In a container only the top one may be visible. */
static void apply_limit(struct memory_room *room, const char *root, const struct limit *l)
{
    char line[PATH_MAX], dir[PATH_MAX];
    const char *group = text_after(root, "proc/self/cgroup", l->line, line);

    if (group == NULL || snprintf(dir, sizeof dir, "%s%s%s/", root, l->mount, group) >= PATH_MAX)
        return;
    for (char *top = dir + strlen(root) + strlen(l->mount), *slash; (slash = strrchr(top, '/')) != NULL;) {
        *slash = '\0';
        uint64_t most = number_after(dir, l->most, "", UINT64_MAX), used = number_after(dir, l->used, "", 0);

        room->free_bytes = min_u64(room->free_bytes, most - min_u64(most, used));
        room->available_bytes = min_u64(room->available_bytes, most);
    }
}

struct memory_room memory_room(const char *root)
{
    struct memory_room room = {
        .free_bytes = number_after(root, "proc/meminfo", "MemFree:", 0) << 10,
        .available_bytes = number_after(root, "proc/meminfo", "MemAvailable:", 0) << 10,
    };

    for (size_t i = 0; i < ARRAY_LEN(limits); i++)
        apply_limit(&room, root, &limits[i]);
    return room;
}

size_t memory_page_bytes(void)
{
    return (size_t)sysconf(_SC_PAGESIZE);
}
