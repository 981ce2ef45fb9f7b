/* The name under which commands read and write the message of net/pb/stamps.proto. */
#ifndef DFS_GATEWAY_FS_BASE_STAMP_XATTR_H
#define DFS_GATEWAY_FS_BASE_STAMP_XATTR_H

#include "needle/bytes.h"
#include "net/pb/stamps.pb-c.h"

/* With its NUL, it is the name of no real xattr, and an earlier release rejects it instead of storing it. */
#define FS_STAMP_XATTR BYTES_LIT("dfs\0stamp")

#define FS_STAMP_BYTES_MAX (32u << 10) /* more than any stamp has */
#define FS_STAMP_PARTS_MAX 128u        /* summaries of one call */

#endif
