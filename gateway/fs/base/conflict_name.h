/* The names of conflict copies ("Late changes" in ../LEASES.md).  Nobody has chosen such a name, so no policy of a bucket can have
 * meant it, and it is no key.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_CONFLICT_NAME_H
#define DFS_GATEWAY_FS_BASE_CONFLICT_NAME_H

#include "net/text/ascii.h"

#define FS_CONFLICT_INFIX ".conflict-" /* the number of the copy's inode follows */
/* A restore and a clone keep the name but not the number, so they mark the new inode with this empty xattr. */
#define FS_CONFLICT_XATTR "trusted.dfs.conflict"

/* The number with which a name of that form ends, or 0 for any other name. */
static inline uint64_t fs_conflict_number(struct bytes name)
{
    const struct bytes infix = BYTES_LIT(FS_CONFLICT_INFIX);
    size_t start = name.n;
    uint64_t number;

    while (start > 0 && name.p[start - 1] >= '0' && name.p[start - 1] <= '9')
        start--;
    if (start < infix.n || !bytes_eq(bytes_of(name.p + start - infix.n, infix.n), infix))
        return 0;
    return bytes_u64(bytes_of(name.p + start, name.n - start), &number) ? number : 0;
}

#endif
