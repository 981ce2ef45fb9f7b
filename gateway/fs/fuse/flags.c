#include "gateway/fs/fuse/flags.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"

static const struct {
    unsigned flag;
    const char *on, *off;
} switches[] = {
    {MOUNT_READ_ONLY, "ro", "rw"},
    {MOUNT_SUID, "suid", "nosuid"},
    {MOUNT_DEV, "dev", "nodev"},
    {MOUNT_NOEXEC, "noexec", "exec"},
    {MOUNT_SYNC, "sync", "async"},
    {MOUNT_ALLOW_OTHER, "allow_other", "noallow_other"},
    {MOUNT_NO_NAME_CACHE, "lookupcache=none", "lookupcache=positive"},
};

/* Reads never change the atime, changes of directories are always synchronous, and permissions are always checked. */
static const char *const ignored_words[] = {
    "",           "defaults", "auto",    "noauto",   "_netdev",    "nofail",     "user",
    "users",      "nouser",   "owner",   "group",    "atime",      "noatime",    "relatime",
    "norelatime", "diratime", "dirsync", "lazytime", "nolazytime", "nodiratime", "default_permissions",
};
static const char *const ignored_prefixes[] = {"x-", "X-", "comment=", "user=", "helper=", "uhelper="};

static bool begins_with(struct bytes word, const char *prefix)
{
    return word.n >= strlen(prefix) && memcmp(word.p, prefix, strlen(prefix)) == 0;
}

static bool is(struct bytes word, const char *text)
{
    return bytes_eq(word, bytes_str(text));
}

bool mount_flags_apply(unsigned *flags, struct bytes word)
{
    for (size_t i = 0; i < ARRAY_LEN(switches); i++)
        if (is(word, switches[i].on) || is(word, switches[i].off)) {
            *flags = is(word, switches[i].on) ? *flags | switches[i].flag : *flags & ~switches[i].flag;
            return true;
        }
    for (size_t i = 0; i < ARRAY_LEN(ignored_words); i++)
        if (is(word, ignored_words[i]))
            return true;
    for (size_t i = 0; i < ARRAY_LEN(ignored_prefixes); i++)
        if (begins_with(word, ignored_prefixes[i]))
            return true;
    return false;
}

/* The defaults of libfuse are those of the set without flags. */
void mount_flags_format(unsigned flags, char out[MOUNT_FLAGS_TEXT_MAX])
{
    snprintf(out, MOUNT_FLAGS_TEXT_MAX, "subtype=dfs,default_permissions,noatime");
    for (size_t i = 0; i < ARRAY_LEN(switches); i++)
        if ((flags & switches[i].flag) != 0 && switches[i].flag != MOUNT_NO_NAME_CACHE)
            snprintf(out + strlen(out), MOUNT_FLAGS_TEXT_MAX - strlen(out), ",%s", switches[i].on);
}
