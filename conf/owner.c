/* Parses an owner, and looks names up in this host's lists of users and groups. */
#include "conf/owner.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

#include "net/text/ascii.h"

bool owner_parse(const char *text, uint32_t *uid, uint32_t *gid)
{
    const char *colon = strchr(text, ':');
    uint64_t user, group;

    if (colon == NULL || !bytes_u64(bytes_of(text, (size_t)(colon - text)), &user) || !bytes_u64(bytes_str(colon + 1), &group))
        return false;
    *uid = (uint32_t)user;
    *gid = (uint32_t)group;
    return user < UINT32_MAX && group < UINT32_MAX;
}

bool owner_look_up(const char *text, uint32_t *uid, uint32_t *gid)
{
    const char *colon = strchr(text, ':');
    char name[256];

    if (owner_parse(text, uid, gid))
        return true;
    snprintf(name, sizeof name, "%.*s", (int)strcspn(text, ":"), text);
    const struct passwd *user = getpwnam(name);
    const struct group *group = colon != NULL ? getgrnam(colon + 1) : NULL;

    if (user == NULL || (colon != NULL && group == NULL))
        return false;
    *uid = user->pw_uid;
    *gid = group != NULL ? group->gr_gid : user->pw_gid;
    return true;
}
