/* Parses the two numbers of an owner. */
#include "conf/owner.h"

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
